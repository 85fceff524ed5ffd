package verbs

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/storage/datastore/datastoretest"
)

// vault adds an empty datastore to the storages. It is in memory: on a disk, each backup
// would sync what all others have written.
func (n *scene) vault() {
	n.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "vault-")
	n.must(err)
	n.Cleanup(func() { os.RemoveAll(dir) })
	text, err := os.ReadFile(n.Tree.Path("storage.cfg"))
	n.must(err)
	n.must(n.Write(n.Context(), "storage.cfg", string(text)+"\ndatastore: vault\n\tpath "+dir+"\n"))
}

// snapshots are the backups in the datastore, the oldest first.
func (n *scene) snapshots() (ids []string) {
	n.Helper()
	all, err := n.Catalog.List(n.Context(), "vault", "backup", 0)
	n.must(err)
	for _, i := range all {
		ids = append(ids, "vault:"+i.Name)
	}
	return ids
}

// Checkmk counts only a backup whose log says what was transferred.
func TestABackupWithoutDisksSaysWhatItTransferred(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank()...)
	const want = "transferred 0.0 B in "
	if log := n.do(backup.Task, 100, "vmid", "100", "storage", "vault"); !strings.Contains(log, want) {
		t.Errorf("the log has no %q:\n%s", want, log)
	}
}

// TestBackupsInADatastore has only what changed read, while the VM's QEMU runs, and each
// backup complete all the same.
func TestBackupsInADatastore(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank("name", "web", "scsi0", "local:0.0625", "scsihw", "virtio-scsi-single")...)
	path, err := n.Catalog.Path("local:100/vm-100-disk-0.raw")
	n.must(err)
	disk := append(datastoretest.Random(1, 48<<20), make([]byte, 16<<20)...)
	n.must(os.WriteFile(path, disk, 0o600))

	run := func(wants ...string) {
		t.Helper()
		last := n.snapshots()
		n.until("the next second, as backups are named by theirs", func() bool {
			return len(last) == 0 || "vault:backup/vm/100/"+time.Now().UTC().Format(time.RFC3339) > last[len(last)-1]
		})
		log := n.do(backup.Task, 100, "vmid", "100", "storage", "vault", "notes-template", "{{guestname}}")
		for _, want := range wants {
			if !strings.Contains(log, want) {
				t.Errorf("the log has no %q:\n%s", want, log)
			}
		}
	}
	run("backup mode: stop", "creating Proxmox Backup Server archive 'vm/100/")
	n.do(Start, 100)
	run("scsi0: dirty-bitmap status: OK (0.0 B of 64.0 MiB dirty)", "reused 64.0 MiB (100%)")
	n.must(n.Command(n.Context(), 100, "human-monitor-command", map[string]any{"command-line": `qemu-io -d scsi0 "write -P 0x5a 20M 4k"`}, nil))
	run("scsi0: dirty-bitmap status: OK (4.0 MiB of 64.0 MiB dirty)")
	run("scsi0: dirty-bitmap status: OK (0.0 B of 64.0 MiB dirty)")
	n.letGo(100)

	all := n.snapshots()
	if len(all) != 4 {
		t.Fatalf("%q", all)
	}
	n.do(Restore, 101, "archive", all[0], "storage", "other")
	n.do(Restore, 102, "archive", all[3], "unique", "1")
	n.has(102, "name: web", "!lock:")
	for at, volume := range map[int]string{0: "other:101/vm-101-disk-0.raw", 1: "local:102/vm-102-disk-0.raw"} {
		path, err := n.Catalog.Path(volume)
		n.must(err)
		got, err := os.ReadFile(path)
		n.must(err)
		want := append([]byte(nil), disk...)
		if at == 1 {
			copy(want[20<<20:], strings.Repeat("\x5a", 4096))
		}
		if string(got) != string(want) {
			t.Errorf("%s is not the disk that was kept", volume)
		}
	}
}

// TestADatastoreHasOneMoment although the guest writes while its disk is read, and the next
// backup has what was written.
func TestADatastoreHasOneMoment(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank("scsi0", "local:0.03125")...)
	path, err := n.Catalog.Path("local:100/vm-100-disk-0.raw")
	n.must(err)
	disk := datastoretest.Random(2, 32<<20)
	n.must(os.WriteFile(path, disk, 0o600))
	n.do(Start, 100)
	n.drop(backup.Task, 100, "vmid", "100", "storage", "vault", "bwlimit", "8192")
	n.until("the moment", func() bool { return strings.Contains(n.logged(backup.Task), "started backup task") })
	n.must(n.Command(n.Context(), 100, "human-monitor-command", map[string]any{"command-line": `qemu-io -d scsi0 "write -P 0x5a 0 32M"`}, nil))
	n.until("the end", func() bool { return strings.Contains(n.claimed(backup.Task), "\nstatus: ") })
	if log := n.do(backup.Task, 100, "vmid", "100", "storage", "vault"); !strings.Contains(log, "OK (32.0 MiB of 32.0 MiB dirty)") {
		t.Error(log)
	}
	all := n.snapshots()
	if len(all) != 2 {
		t.Fatalf("%q, log\n%s", all, n.logged(backup.Task))
	}
	for i, want := range []string{string(disk), strings.Repeat("\x5a", 32<<20)} {
		vmid := uint32(101 + i)
		n.do(Restore, vmid, "archive", all[i])
		path, err := n.Catalog.Path(fmt.Sprintf("local:%d/vm-%d-disk-0.raw", vmid, vmid))
		n.must(err)
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s is not the disk of its moment: %v", all[i], err)
		}
	}
	n.letGo(100)
}

// TestAFullDatastoreEndsTheBackupAlone: nothing of it is listed, and the guest goes on.
func TestAFullDatastoreEndsTheBackupAlone(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank("scsi0", "local:0.03125")...)
	path, err := n.Catalog.Path("local:100/vm-100-disk-0.raw")
	n.must(err)
	n.must(os.WriteFile(path, datastoretest.Random(3, 32<<20), 0o600))
	n.do(Start, 100)
	c, _, err := n.Catalog.Find("vault")
	n.must(err)
	if err := syscall.Mount("tmpfs", c.Path(), "tmpfs", 0, "size=16m"); err != nil {
		t.Skip(err)
	}
	defer func() { n.must(syscall.Unmount(c.Path(), 0)) }()
	n.refuse("job errors", backup.Task, 100, "vmid", "100", "storage", "vault")
	if log := n.logged(backup.Task); !strings.Contains(log, "no space left on device") || len(n.snapshots()) != 0 {
		t.Errorf("%q, log\n%s", n.snapshots(), log)
	}
	n.has(100, "!lock:")
	n.status(100, "running")
	n.letGo(100)
}

// TestADamagedChunkCostsOnlyItself: it is named, and replaces no VM.
func TestADamagedChunkCostsOnlyItself(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank("scsi0", "local:0.015625")...)
	disk := datastoretest.Random(5, 16<<20)
	n.must(os.WriteFile(filepath.Join(n.images, "a/images/100/vm-100-disk-0.raw"), disk, 0o600))
	n.do(backup.Task, 100, "vmid", "100", "storage", "vault")
	c, _, err := n.Catalog.Find("vault")
	n.must(err)
	chunk := func(at int) string {
		sum := sha256.Sum256(disk[at : at+4<<20])
		clear(disk[at : at+4<<20])
		return fmt.Sprintf("%s/.chunks/%x/%x", c.Path(), sum[:2], sum)
	}
	n.must(errors.Join(os.Truncate(chunk(4<<20), 1000), os.Remove(chunk(8<<20))))
	const place = "vm/100: drive-scsi0.img.fidx: 4194304 bytes at 4194304"
	for vmid, salvage := range map[uint32]string{100: "1", 101: "0"} {
		if _, err := n.task(Restore, vmid, "archive", n.snapshots()[0], "force", "1", "salvage", salvage); err == nil || !strings.Contains(err.Error(), place) {
			t.Errorf("VM %d: %v", vmid, err)
		}
	}
	n.volumes("local", 100, "100/vm-100-disk-0.raw")
	if log := n.do(Restore, 101, "archive", n.snapshots()[0], "salvage", "1"); !strings.Contains(log, place) || strings.Count(log, "restored as zeros") != 2 {
		t.Error(log)
	}
	if got, err := os.ReadFile(filepath.Join(n.images, "a/images/101/vm-101-disk-0.raw")); err != nil || !bytes.Equal(got, disk) {
		t.Errorf("%v, or more is lost than the two chunks", err)
	}
}

// TestADiskWithAnIOThreadIsStored again and again, and its QEMU survives.
func TestADiskWithAnIOThreadIsStored(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank("scsi0", "local:0.03,iothread=1", "scsihw", "virtio-scsi-single")...)
	n.do(Start, 100)
	for i := range 4 {
		n.must(n.Command(n.Context(), 100, "human-monitor-command", map[string]any{"command-line": fmt.Sprintf(`qemu-io -d scsi0 "write -P %d %dM 1M"`, i+1, 9*i+2)}, nil))
		if log, err := n.task(backup.Task, 100, "vmid", "100", "storage", "vault"); err != nil || i > 0 && !strings.Contains(log, "dirty-bitmap status: OK (") {
			said, _ := os.ReadFile(n.RunDir + "/100.log")
			t.Fatalf("%s\nQEMU: %s", log, said)
		}
	}
	n.letGo(100)
	n.do(Restore, 101, "archive", n.snapshots()[3])
	race{scene: n}.sh("cmp a/images/100/* a/images/101/*")
}
