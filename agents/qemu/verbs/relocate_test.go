package verbs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
	"etcpve/fixtures/mounted"
)

// TestTasksWaitForOneThatHasTheVolumes holds the volumes as a disk move does, and as a clone does.
func TestTasksWaitForOneThatHasTheVolumes(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01,format=qcow2")...)
	source := filepath.Join(t.TempDir(), "disk.raw")
	n.must(os.WriteFile(source, make([]byte, 1<<20), 0o600))
	for _, c := range []struct {
		held   tasks.Access
		kind   string
		params []string
	}{
		{tasks.Exclusive, Snapshot, []string{"snapname", "one"}},
		{tasks.Shared, Rollback, []string{"snapname", "one"}},
		{tasks.Shared, DelSnapshot, []string{"snapname", "one"}},
		{tasks.Shared, Resize, []string{"disk", "scsi0", "size", "32M"}},
		{tasks.Shared, Move, []string{"disk", "scsi0", "storage", "other"}},
		{tasks.Shared, Configure, []string{"delete", "unused0"}},
		{tasks.Exclusive, Clone, []string{"newid", "101"}},
		{tasks.Shared, Configure, []string{"delete", "scsi0", "force", "1"}},
		{tasks.Exclusive, ImportDisk, []string{"source", source, "storage", "other"}},
		{tasks.Shared, Destroy, nil},
	} {
		ended, before := make(chan error, 1), n.conf(100)
		n.must(n.withTaskThatHolds(c.held, func() error {
			waits := make(chan struct{})
			go func() {
				ended <- n.follow(t.Context(), c.kind, c.params, func(line string) {
					if strings.Contains(line, "waiting for another task") {
						close(waits)
					}
				})
			}()
			select {
			case err := <-ended:
				return fmt.Errorf("%s did not wait, and ended with %v", c.kind, err)
			case <-waits:
			}
			if now := n.conf(100); now != before {
				return fmt.Errorf("%s has changed the configuration to\n%s", c.kind, now)
			}
			return nil
		}))
		n.must(<-ended)
	}
}

// withTaskThatHolds calls work while a running task has the operation lock of VM 100.
func (n *scene) withTaskThatHolds(access tasks.Access, work func() error) error {
	worker := exec.Command("sleep", "infinity")
	n.must(worker.Start())
	defer func() { worker.Process.Kill(); worker.Wait() }()
	process, err := host.Proc.Find(worker.Process.Pid)
	n.must(err)
	kind := map[tasks.Access]string{tasks.Exclusive: Move, tasks.Shared: Clone}[access]
	name := fmt.Sprintf("UPID:%s:%08X:%08X:%08X:%s:100:root@pam:", n.Node.Node, process.PID, process.Start, time.Now().Unix(), kind)
	path := filepath.Join(task.Dir(n.Node.Node), name)
	n.must(n.Tree.Save(path, []byte("type: "+kind+"\nid: 100\n")))
	defer os.Remove(n.Tree.Path(path))
	return work()
}

// follow has a task done for VM 100, and passes on the lines of its log.
func (n *scene) follow(ctx context.Context, kind string, params []string, line func(string)) error {
	r := task.Request{Type: kind, ID: "100", Params: map[string]string{}}
	for i := 0; i+1 < len(params); i += 2 {
		r.Params[params[i]] = params[i+1]
	}
	return task.Asking{Tree: n.Tree, Node: n.Node.Node, LogDir: filepath.Join(n.RunDir, "tasks"), Line: line}.Do(ctx, r)
}

func TestASizeThatIsSavedDuringAMoveIsReached(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.015625")...)
	ended := make(chan error, 1)
	// The move takes the guest's lock before it begins, and again to switch over. Its copy lasts two seconds.
	path, err := n.Catalog.Path("local:100/vm-100-disk-0.raw")
	n.must(err)
	n.must(os.WriteFile(path, []byte(strings.Repeat("x", 16<<20)), 0o600))
	go func() {
		ended <- n.follow(t.Context(), Move, []string{"disk", "scsi0", "storage", "other", "bwlimit", "8192"}, func(string) {})
	}()
	n.until("the new volume", func() bool {
		_, err := n.Catalog.Size(t.Context(), "other:100/vm-100-disk-0.raw")
		return err == nil
	})
	isInTime := false
	n.must(n.Node.WithLock(t.Context(), 100, func(held conf.Files) error {
		text := n.conf(100)
		if isInTime = strings.Contains(text, "scsi0: local:"); !isInTime {
			return nil
		}
		return held.Write(t.Context(), n.Path(100), strings.Replace(text, "size=16M", "size=32M", 1))
	}))
	n.must(<-ended)
	if !isInTime { // on a machine that stalls, the size is raised after the move
		n.do(Resize, 100, "disk", "scsi0", "size", "32M")
	}
	n.has(100, "scsi0: other:100/vm-100-disk-0.raw,size=32M\n")
	if bytes, err := n.Catalog.Size(t.Context(), "other:100/vm-100-disk-0.raw"); bytes != 32<<20 {
		t.Errorf("the volume has %d bytes, want 32 MiB: %v", bytes, err)
	}
}

func TestAFileThatIsReplacedDuringItsMoveFailsTheMove(t *testing.T) {
	n := newNode(t)
	const disk = "local:100/vm-100-disk-0.raw"
	n.do(Create, 100, blank("scsi0", "local:0.01")...)
	path, err := n.Catalog.Path(disk)
	n.must(err)
	j := n.Job(100, map[string]string{"disk": "scsi0", "storage": "other", "delete": "1"}, new(task.Log))
	j.Catalog.Run = afterCopy{j.Catalog.Run, func() {
		n.must(os.WriteFile(path+".new", []byte("new"), 0o600))
		n.must(os.Rename(path+".new", path))
	}}
	if err := all(j).Move(t.Context()); err == nil || !strings.Contains(err.Error(), "was replaced during the move") {
		t.Errorf("got %v, want a refusal of the replaced file", err)
	}
	n.has(100, "scsi0: "+disk)
	if content, err := os.ReadFile(path); string(content) != "new" {
		t.Errorf("the new disk holds %.16q: %v", content, err)
	}
}

// afterCopy calls a function when qemu-img has copied an image.
type afterCopy struct {
	storage.Runner
	do func()
}

func (a afterCopy) Run(ctx context.Context, c host.Command) ([]byte, error) {
	out, err := a.Runner.Run(ctx, c)
	if slices.Contains(c.Argv, "convert") {
		a.do()
	}
	return out, err
}

func TestADriveWithAnOverlayIsNotChangedWhileItRuns(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.015625,snapshot=1")...)
	n.do(Start, 100)
	n.fails("can't resize scsi0 while it runs with snapshot=1", Resize, 100, "disk", "scsi0", "size", "+8M")
	n.fails("can't move scsi0 while it runs with snapshot=1", Move, 100, "disk", "scsi0", "storage", "other")
	n.has(100, "scsi0: local:100/vm-100-disk-0.raw,size=16M,")
	n.volumes("other", 100)
	n.do(Stop, 100)
	n.do(Resize, 100, "disk", "scsi0", "size", "+8M")
	n.has(100, "scsi0: local:100/vm-100-disk-0.raw,size=24M,")
}

func TestACloudInitDriveMovesToAnotherFormat(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("ide2", "local:cloudinit")...)
	n.do(Move, 100, "disk", "ide2", "storage", "other", "format", "raw", "delete", "1")
	n.has(100, "ide2: other:100/vm-100-cloudinit.raw,media=cdrom\n")
	n.do(Start, 100)
	n.do(Move, 100, "disk", "ide2", "storage", "other", "format", "qcow2", "delete", "1")
	n.has(100, "ide2: other:100/vm-100-cloudinit.qcow2,media=cdrom\n")
	n.do(Stop, 100)
	n.volumes("local", 100)
}

func TestAHibernatedVMDoesNotWaitForItsVolumes(t *testing.T) {
	n := newNode(t)
	mounted.ShowMembers(t, n.Tree.Dir(), `{"nodename": "n1", "cluster": {"quorate": 1}, "nodelist": {"n1": {"online": 1}, "n2": {"online": 1}}}`)
	n.end()
	n.must(n.Node.Write(t.Context(), n.Path(100), "lock: suspended\nscsi0: local:100/vm-100-disk-0.raw\n"))
	_, err := holder.Update(t.Context(), n.Tree, 100, func(r *holding.Record) bool {
		*r = holding.Record{Node: "n2", Kind: layout.QEMU, State: holding.Stopped, Volumes: []string{"local:100/vm-100-disk-0.raw"}}
		return true
	})
	n.must(err)
	n.begin()
	n.fails("still on node n2: "+holder.Hibernated, Start, 100)
}

func TestARefusedReassignmentLeavesTheDisk(t *testing.T) {
	n := newNode(t)
	const disk = "local:100/vm-100-disk-0.raw"
	n.do(Create, 100, blank("scsi0", "local:0.01,ssd=1")...)
	n.do(Create, 101, blank()...)
	n.fillDisk(disk, "x")
	n.fails("ssd", Move, 100, "disk", "scsi0", "target-vmid", "101", "target-disk", "virtio0")
	n.reads(disk, "x")
	n.volumes("local", 101)

	// The key is taken between the check and the rename: the edit waits for the lock of the other guest.
	ended := make(chan error, 1)
	n.must(n.Node.WithLock(t.Context(), 101, func(held conf.Files) error {
		go func() {
			ended <- n.follow(t.Context(), Move, []string{"disk", "scsi0", "target-vmid", "101"}, func(string) {})
		}()
		n.until("the rename", func() bool {
			_, err := n.Catalog.Size(t.Context(), "local:101/vm-101-disk-0.raw")
			return err == nil
		})
		return held.Write(t.Context(), n.Path(101), n.conf(101)+"scsi0: none,media=cdrom\n")
	}))
	if err := <-ended; err == nil {
		t.Error("the disk has replaced a drive of the other VM")
	}
	n.has(100, "scsi0: "+disk)
	n.reads(disk, "x")
	n.volumes("local", 101)
}

// fails has a task done that must fail with an error that contains a text.
func (n *scene) fails(want, kind string, vmid uint32, params ...string) {
	n.Helper()
	if _, err := n.task(kind, vmid, params...); err == nil || !strings.Contains(err.Error(), want) {
		n.Errorf("%s %q: got %v, want an error with %q", kind, params, err, want)
	}
}

func TestANewVolumeDoesNotTakeTheNameOfAMissingOne(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01")...)
	n.must(os.Remove(n.images + "/a/images/100/vm-100-disk-0.raw"))
	n.do(Configure, 100, "scsi1", "local:0.01")
	n.has(100, "scsi1: local:100/vm-100-disk-1.raw")
}

func TestAStorageIsEmptiedByMoves(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("efidisk0", "local:1,efitype=4m", "ide2", "local:cloudinit", "scsi0", "local:0.01", "scsi1", "local:0.01")...)
	n.fillDisk("local:100/vm-100-disk-0.raw", "efi")
	n.fillDisk("local:100/vm-100-disk-1.raw", "one")
	n.must(os.Truncate(n.images+"/a/images/100/vm-100-disk-0.raw", 4<<20)) // as LVM rounds it up
	n.do(Configure, 100, "delete", "scsi0,scsi1")
	n.do(Move, 100, "disk", "efidisk0", "storage", "other", "format", "qcow2", "delete", "1")
	n.do(Move, 100, "disk", "unused0", "storage", "other", "delete", "1")
	n.do(Move, 100, "disk", "unused1", "storage", "other")
	n.do(Move, 100, "disk", "ide2", "storage", "other", "delete", "1")
	n.refuse("you can't move to the same storage with same format", Move, 100, "disk", "ide2", "storage", "other")
	n.has(100, "efidisk0: other:100/vm-100-disk-0.qcow2,efitype=4m,size=528K\n", "ide2: other:100/vm-100-cloudinit.qcow2,media=cdrom\n",
		"unused0: other:100/vm-100-disk-1.raw\n", "unused1: other:100/vm-100-disk-2.raw\n", "unused2: local:100/vm-100-disk-2.raw\n", "!unused3")
	n.reads("other:100/vm-100-disk-0.qcow2", "efi")
	n.reads("other:100/vm-100-disk-1.raw", "one")
	n.volumes("local", 100, "100/vm-100-disk-2.raw")
}

func TestATruncatedImageIsNotCopied(t *testing.T) {
	n := newNode(t)
	const disk = "local:100/vm-100-disk-0.qcow2"
	n.do(Create, 100, blank("scsi0", "local:0.01,format=qcow2")...)
	path, err := n.Catalog.Path(disk)
	n.must(err)
	n.must(os.Truncate(path, 1<<20)) // its metadata is preallocated
	n.fails("is truncated", Move, 100, "disk", "scsi0", "storage", "other", "delete", "1")
	n.fails("is truncated", ImportDisk, 100, "source", path, "storage", "other")
	empty := filepath.Join(t.TempDir(), "empty.img")
	n.must(os.WriteFile(empty, nil, 0o600))
	n.fails("is empty", ImportDisk, 100, "source", empty, "storage", "other")
	n.has(100, "scsi0: "+disk, "!unused")
	n.volumes("other", 100)
}

func TestDestroyWarnsOfADiskOnAStorageThatIsNotMounted(t *testing.T) {
	n := newNode(t)
	storages, err := os.ReadFile(n.Tree.Path("storage.cfg"))
	n.must(err)
	n.must(n.Node.Write(t.Context(), "storage.cfg", fmt.Sprintf("%s\ndir: usb\n\tpath %s\n\tcontent images\n\tis_mountpoint 1\n", storages, t.TempDir())))
	n.must(n.Node.Write(t.Context(), n.Path(100), "scsi0: usb:100/vm-100-disk-0.raw\n"))
	if log, _ := n.task(Destroy, 100); !strings.Contains(log, "could not remove disk 'usb:100/vm-100-disk-0.raw'") {
		t.Errorf("the log has no warning:\n%s", log)
	}
}

func TestALinkedCloneBecomesATemplate(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01", "tpmstate0", "local:1,version=v2.0")...)
	n.fillDisk("local:100/vm-100-disk-0.raw", "one")
	n.fillDisk("local:100/vm-100-disk-1.raw", "tpm")
	n.do(Template, 100)
	n.do(Clone, 100, "newid", "101")
	n.has(101, "tpmstate0: local:101/vm-101-disk-1.raw,")
	n.reads("local:101/vm-101-disk-1.raw", "tpm")
	n.do(Configure, 101, "delete", "tpmstate0", "force", "1")
	n.do(Template, 101)
	n.do(Clone, 101, "newid", "102")
	const disk = "local:101/base-101-disk-0.qcow2/102/vm-102-disk-0.qcow2"
	n.has(102, "scsi0: "+disk)
	n.reads(disk, "one")
	n.do(Start, 102)
	n.do(Stop, 102)
	n.fails("still in use by linked", Destroy, 100)
	n.fails("still in use by linked", Configure, 101, "delete", "scsi0", "force", "1")
	n.has(101, "scsi0: local:100/base-100-disk-0.raw/101/base-101-disk-0.qcow2")
	for _, vmid := range []uint32{102, 101, 100} {
		n.do(Destroy, vmid)
		n.volumes("local", vmid)
	}
}
