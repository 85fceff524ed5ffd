package verbs

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/storage/storagetest"
	"etcpve/fixtures/await"
	"etcpve/fixtures/system"
)

// A thinScene has VM 100 with a disk that is mostly empty, and a storage "thin".
type thinScene struct {
	*scene
	content   []byte                  // of the disk
	allocated func(name string) int64 // bytes of a volume on "thin"
}

func newThinScene(t *testing.T) *thinScene {
	n := newNode(t)
	storagetest.UseThinDevices(t, n.RunDir)
	n.addStorage("lvmthin: thin\n\tvgname vg\n\tthinpool pool\n\nlvmthin: small\n\tvgname other\n\tthinpool small\n")
	return &thinScene{scene: n, allocated: func(name string) int64 { return storagetest.ThinDevices{Dir: n.RunDir}.Written(t, name) }}
}

func (n *scene) addStorage(section string) {
	text, err := os.ReadFile(n.Tree.Path("storage.cfg"))
	n.must(err)
	n.must(n.Node.Write(n.Context(), "storage.cfg", string(text)+"\n"+section))
}

// startVM creates VM 100, with a disk whose size the storage has to round up.
func (n *thinScene) startVM(options string) {
	n.content = make([]byte, 62<<20)
	n.do(Create, 100, blank("scsihw", "virtio-scsi-single", "scsi0", "local:0.060546875,"+options)...)
	n.do(Start, 100)
	n.guestWrites(1, 0, 2<<20)
	n.guestWrites(2, 40<<20, 2<<20)
}

func (n *thinScene) guestWrites(value byte, offset, length int) {
	n.Helper()
	copy(n.content[offset:], bytes.Repeat([]byte{value}, length))
	line := fmt.Sprintf(`qemu-io -d scsi0 "write -f -P %d %d %d"`, value, offset, length)
	n.must(n.Command(n.Context(), 100, "human-monitor-command", map[string]any{"command-line": line}, nil))
}

// during runs a task, and calls meanwhile when its block job has copied the start of the disk.
func (n *thinScene) during(meanwhile func(), kind string, params ...string) {
	n.Helper()
	ended := make(chan error, 1)
	go func() {
		_, err := n.task(kind, 100, append(params, "bwlimit", "1")...)
		ended <- err
	}()
	job := n.awaitJob(ended)
	meanwhile()
	n.must(n.Command(n.Context(), 100, "block-job-set-speed", map[string]any{"device": job, "speed": 0}, nil))
	n.must(<-ended)
}

func (n *thinScene) awaitJob(ended chan error) string {
	n.Helper()
	var jobs []struct {
		Device string
		Offset int64
	}
	await.Poller{Interval: 100 * time.Millisecond}.True(n, "the block job has begun", func() bool {
		if len(ended) > 0 {
			n.Fatalf("the task has ended early: %v", <-ended)
		}
		return n.Command(n.Context(), 100, "query-block-jobs", nil, &jobs) == nil && len(jobs) > 0 && jobs[0].Offset > 0
	})
	return jobs[0].Device
}

// checkCopy compares the first disk of a VM on a storage, and on "thin" also checks its allocation.
func (n *thinScene) checkCopy(what, id string, vmid uint32, want []byte) {
	n.Helper()
	name := fmt.Sprintf("vm-%d-disk-0", vmid)
	path, err := n.Catalog.ActivePath(n.Context(), id+":"+name, "")
	n.must(err)
	got, err := os.ReadFile(path)
	n.must(err)
	if !bytes.HasPrefix(got, want) {
		n.Errorf("%s: the copy on %s differs from the disk", what, id)
	}
	if id != "thin" {
		return
	}
	if allocated := n.allocated(name); allocated > 8<<20 {
		n.Errorf("%s: %d MiB are allocated for 4 MiB of data", what, allocated>>20)
	}
}

// cloneAndMove copies the running VM's disk to a storage while the guest writes data and zeros.
func (n *thinScene) cloneAndMove(id string, clone uint32) {
	before := slices.Clone(n.content)
	n.during(func() { n.guestWrites(byte(clone), 41<<20, 4096) }, Clone, "newid", fmt.Sprint(clone), "full", "1", "storage", id)
	n.checkCopy("live clone", id, clone, before)
	n.during(func() {
		n.guestWrites(0, 0, 68<<10)
		n.guestWrites(3, 50<<20+512, 512)
	}, Move, "disk", "scsi0", "storage", id, "delete", "1")
	n.guestWrites(4, 61<<20, 4096)
	n.checkCopy("live move", id, 100, n.content)
}

func TestLiveCopiesToThinDevicesStayThin(t *testing.T) {
	for _, options := range []string{"format=qcow2", "format=raw,iothread=1,discard=on"} {
		t.Run(strings.NewReplacer(",", "-", "=", "").Replace(options), func(t *testing.T) {
			n := newThinScene(t)
			n.startVM(options)
			n.cloneAndMove("thin", 101)
			n.do(Move, 100, "disk", "scsi0", "storage", "local", "delete", "1")
			var nodes []struct{ Drv string }
			n.must(n.Command(n.Context(), 100, "query-named-block-nodes", nil, &nodes))
			if text := fmt.Sprint(nodes); strings.Contains(text, "host_device") || strings.Contains(text, "nbd") {
				t.Errorf("after a move to a file, QEMU has the nodes %s", text)
			}
		})
	}
}

func TestCopiesToThinDevicesStopOrStayThin(t *testing.T) {
	system.Test(t)
	n := newThinScene(t)
	n.vault()
	n.startVM("format=raw,iothread=1")
	n.do(backup.Task, 100, "vmid", "100", "storage", "vault")
	isStopped := func(kind string, vmid uint32, params ...string) {
		if log, err := n.task(kind, vmid, append(params, "storage", "small")...); !strings.Contains(fmt.Sprint(err), "not enough space on storage 'small'") {
			t.Errorf("%s %q: got %v, want a lack of space\n%s", kind, params, err, log)
		}
	}
	isStopped(Move, 100, "disk", "scsi0")
	isStopped(Clone, 100, "newid", "101", "full", "1")
	isStopped(Restore, 101, "archive", n.snapshots()[0])
	n.volumes("small", 0)
	isStopped(Restore, 103, "archive", n.snapshots()[0], "live-restore", "1")
	n.has(103, "lock: create") // it keeps its disks, because it has run
	n.has(100, "scsi0: local:", "!lock:")
	for live, vmid := range []uint32{101, 102} {
		n.do(Restore, vmid, "archive", n.snapshots()[0], "storage", "thin", "live-restore", fmt.Sprint(live))
		n.checkCopy(fmt.Sprint("live-restore ", live), "thin", vmid, n.content)
	}
}

func TestAGuestWritesOnWhenItsCopyToAThinDeviceIsKilled(t *testing.T) {
	n := newThinScene(t)
	n.startVM("format=raw")
	for kind, params := range map[string][]string{Clone: {"newid", "101", "full", "1"}, Move: {"disk", "scsi0"}} {
		n.end()
		kill := n.spawn()
		n.drop(kind, 100, append(params, "storage", "thin", "bwlimit", "1")...)
		n.awaitJob(nil)
		kill()
		n.guestWrites(kind[2], 41<<20, 4096)
		if got, err := os.ReadFile(n.images + "/a/images/100/vm-100-disk-0.raw"); err != nil || !bytes.Equal(got, n.content) {
			t.Errorf("%s: the guest's write is lost (%v)", kind, err)
		}
		n.begin()
		n.until("the repair", func() bool { return strings.Contains(n.claimed(kind), "\nstatus: ") })
		n.volumes("thin", 0)
	}
}
