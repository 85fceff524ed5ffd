package migrate

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/dump"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs"
	"etcpve/agents/storage"
	"etcpve/cfs/layout"
	"etcpve/fixtures/memory"
	"etcpve/fixtures/system"
)

func backupsOf(p node.Node) backup.Backups {
	vms := backup.Kind{Job: p.Job, Form: "vma", Write: dump.Write, Store: dump.Store, Repair: dump.Repair}
	return backup.Backups{Tree: p.Tree, Node: p.Node, Catalog: p.Catalog, Lock: filepath.Join(p.RunDir, "vzdump.lock"), Kinds: map[layout.Kind]backup.Kind{layout.QEMU: vms}}
}

// randomWriter is a boot sector that writes a new number to a random sector in the first 64 MiB
// of its second and third disk, five times a second.
var randomWriter = []byte{
	0x31, 0xc0, 0x8e, 0xd8, 0xbe, 0x00, 0x7d, // xor ax, ax; mov ds, ax; mov si, request
	0x66, 0x69, 0x06, 0x00, 0x80, 0x0d, 0x66, 0x19, 0x00, // next: imul eax, [buffer], 1664525
	0x66, 0x05, 0x5f, 0xf3, 0x6e, 0x3c, // add eax, 1013904223
	0x66, 0xa3, 0x00, 0x80, // mov [buffer], eax
	0x66, 0xc1, 0xe8, 0x0f, 0x66, 0x89, 0x44, 0x08, // shr eax, 15; mov [si+8], eax
	0xb2, 0x81, 0xb8, 0x00, 0x43, 0xcd, 0x13, // write to the second disk
	0xb2, 0x82, 0xb8, 0x00, 0x43, 0xcd, 0x13, // and to the third
	0xb9, 0x03, 0x00, 0x31, 0xd2, 0xb4, 0x86, 0xcd, 0x15, // wait for 3<<16 microseconds
	0xeb, 0xcc, // jmp next

	0x100: 0x10, 0, 1, 0, 0x00, 0x80, // request: one sector, at the buffer 0x8000
	0x1fe: 0x55, 0xaa,
}

// A backedUp is a cluster whose VM writes to a shared and to a local disk.
type backedUp struct {
	*cluster
	writes, restores int
}

var writtenDisks = map[string]string{"virtio1": "shared:100/vm-100-disk-1.qcow2", "virtio2": "local:100/vm-100-disk-0.raw"}

func newBackedUp(t *testing.T) *backedUp {
	c := &backedUp{cluster: newCluster(t)}
	c.withCores(2, 4)
	c.addStorages("datastore: vault\n\tpath " + memory.Dir(t) + "\n\tshared 1\n")
	boot := c.volume("shared", "raw", "boot")
	c.must(os.WriteFile(c.path(1, boot), append(randomWriter, make([]byte, 1<<20-512)...), 0o600))
	for id, format := range map[string]string{"shared": "qcow2", "local": "raw"} {
		_, err := c.place(1).Catalog.Alloc(t.Context(), id, storage.Request{VMID: 100, Format: format, Bytes: 128 << 20})
		c.must(err)
	}
	c.vm("boot: order=virtio0;virtio1;virtio2", "virtio0: "+boot, "virtio1: "+writtenDisks["virtio1"]+",iothread=1", "virtio2: "+writtenDisks["virtio2"])
	c.do(1, verbs.Start)
	return c
}

// letWrite waits until the guest has written. It also changes a chunk that nothing else touches, so
// that no later write of the guest can hide the loss of a mark.
func (c *backedUp) letWrite(i int) {
	c.Helper()
	c.status(i, "running")
	count := func() string {
		return fmt.Sprint(regexp.MustCompile(`wr_bytes=\d+`).FindAllString(c.monitor(i, "info blockstats"), -1))
	}
	before := count()
	c.until("a write of the guest", func() bool { return count() != before })
	c.writes++
	for key := range writtenDisks {
		if out := c.monitor(i, `qemu-io -d %s/virtio-backend "write -P %d %dM 4k"`, key, c.writes, 64+4*c.writes); out != "" {
			c.Fatal(out)
		}
	}
}

// backUp pauses the guest for a backup, and requires that this restores to the disks as they are.
func (c *backedUp) backUp(i int, statusOf map[string]string) {
	c.Helper()
	c.do(i, verbs.Suspend)
	began := time.Now().Unix()
	c.until("the next second, as backups are named by theirs", func() bool { return time.Now().Unix() > began })
	log, err := c.task(i, backup.Task, "vmid", "100", "storage", "vault")
	if err != nil {
		c.Fatalf("backup on n%d: %v\n%s", i, err, log)
	}
	for key, want := range statusOf {
		if !strings.Contains(log, key+": dirty-bitmap status: "+want) || strings.Contains(log, "128.0 MiB of 128.0 MiB dirty") {
			c.Errorf("%s: want the bitmap status %q, and not all of it dirty:\n%s", key, want, log)
		}
	}
	p := c.place(i)
	all, err := p.Catalog.List(c.Context(), "vault", "backup", 0)
	c.must(err)
	c.restores++
	vmid := 100 + c.restores
	c.must(task.Ask(c.Context(), p.Tree, p.Node, task.Request{Type: verbs.Restore, ID: fmt.Sprint(vmid),
		Params: map[string]string{"archive": "vault:" + all[len(all)-1].Name, "storage": "other"}}))
	restored, err := p.Load(c.Context(), uint32(vmid))
	c.must(err)
	for key, volume := range writtenDisks {
		copied, _, _ := strings.Cut(restored.Main.Get(key), ",")
		if out, err := exec.Command("qemu-img", "compare", "-U", c.path(i, volume), c.path(i, copied)).CombinedOutput(); err != nil {
			c.Errorf("backup %d of %s: %v: %s", c.restores, key, err, out)
		}
	}
	c.do(i, verbs.Resume)
}

func TestBackupsStayIncrementalThroughMigrations(t *testing.T) {
	system.Test(t)
	c := newBackedUp(t)
	incremental := map[string]string{"virtio1": "OK", "virtio2": "OK"}
	migrate := func(from int) {
		c.letWrite(from)
		c.do(from, Migrate, "target", fmt.Sprint("n", 3-from), "online", "1", "with-local-disks", "1")
		c.letWrite(3 - from)
	}
	c.letWrite(1)
	c.backUp(1, map[string]string{"virtio1": "created new", "virtio2": "created new"})
	migrate(1)
	c.backUp(2, incremental)

	c.letWrite(2)
	c.fillMemory(2)
	c.failMigration(2, "migration aborted", "with-local-disks", "1") // the connection may be that of the disk
	migrate(2)
	migrate(1)
	c.backUp(2, incremental)

	// A bitmap that has stopped recording stays behind, and only its own disk is read whole.
	var nodes []struct {
		Name    string                  `json:"node-name"`
		Bitmaps []struct{ Name string } `json:"dirty-bitmaps"`
	}
	c.must(c.place(2).Command(t.Context(), 100, "query-named-block-nodes", nil, &nodes))
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if n.Name == "drive-virtio1" {
				c.must(c.place(2).Command(t.Context(), 100, "block-dirty-bitmap-disable", map[string]any{"node": n.Name, "name": b.Name}, nil))
			}
		}
	}
	migrate(2)
	c.backUp(1, map[string]string{"virtio1": "created new", "virtio2": "OK"})
}
