package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/qemu/verbs"
	"etcpve/cfs/layout"
	"etcpve/fixtures/system"
)

// awaitEnd waits for the end of the newest task of a type on a node.
func (c *cluster) awaitEnd(i int, kind string) {
	c.Helper()
	c.until("the end of "+kind, func() bool { return strings.Contains(c.file(i, kind), "\nstatus: ") })
}

// On a busy node, the next command can reach a migrated VM before the agent has resumed it.
func TestADiskIsResizedBeforeAMigratedVMResumes(t *testing.T) {
	c := newCluster(t)
	c.halt(2, syscall.SIGTERM)
	c.spawn(2, onlyTasksEnv+"=1")
	c.vm("scsi0: "+c.volume("shared", "qcow2", "one")+",iothread=1,size=8M", "scsihw: virtio-scsi-single")
	c.do(1, verbs.Start)
	c.drop(1, Migrate, "target", "n2", "online", "1")
	c.awaitEnd(2, Tunnel)
	c.status(2, "paused")
	c.do(2, verbs.Resize, "disk", "scsi0", "size", "16M")
	c.here(2, "scsi0: shared:100/vm-100-disk-0.qcow2,iothread=1,size=16M")
	c.status(2, "paused")

	c.halt(2, syscall.SIGTERM)
	c.spawn(2)
	c.status(2, "running")
	c.awaitEnd(1, Migrate)
	if got := c.file(1, Migrate); !strings.Contains(got, "\nstatus: OK\n") {
		t.Errorf("the migration has ended with\n%s\nwant the status OK", got)
	}
}

func TestAMigrationWarnsOfAVMThatDoesNotResume(t *testing.T) {
	system.Test(t)
	t.Parallel()
	c := newCluster(t)
	c.vm()
	c.do(1, verbs.Start)
	c.do(1, Migrate, "target", "n2", "online", "1")
	if got, err := c.place(2).Status(t.Context(), 100); got != "running" {
		t.Errorf("after its migration the VM is %q (%v), want running", got, err)
	}

	c.until("n1 drops its report", func() bool { return c.place(1).Said(100).Value("guest") != "running" })
	c.halt(1, syscall.SIGTERM)
	c.spawn(1, onlyTasksEnv+"=1")
	const want = "WARN: node 'n1' has not reported that VM 100 is running"
	if log, err := c.task(2, Migrate, "target", "n1", "online", "1"); err != nil || !strings.Contains(log, want) {
		t.Errorf("got %v with the log\n%s\nwant %q", err, log, want)
	}
}

// Nothing resumes a paused VM, so it stays locked until the target's repair has activated its disks.
func TestAPausedVMGetsItsDisksIfTheTargetDiesAtTheHandOver(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.vm("scsi0: " + c.volume("shared", "qcow2", "one") + ",size=8M")
	c.do(1, verbs.Start)
	const asked = "paused\n\n" // the source writes the file again as its last step that can be cancelled
	c.write(1, "power/100", asked)
	c.status(1, "paused")

	// The node's lock of the VM holds the source back between that step and the hand-over.
	c.halt(2, syscall.SIGTERM)
	c.drop(1, Migrate, "target", "n2", "online", "1")
	c.until("the lock of the migration", func() bool { return strings.Contains(c.conf(1), "lock: migrate") })
	unlock, err := c.place(1).Lock(t.Context(), 100)
	c.must(err)
	c.spawn(2)
	c.until("the commit", func() bool {
		text, err := os.ReadFile(filepath.Join(c.tree(1), "power/100"))
		return err == nil && string(text) != asked
	})
	c.halt(2, syscall.SIGKILL)
	unlock()
	c.until("the hand-over", func() bool { return arrived(c) })
	c.status(1, "stopped")
	if got := c.conf(2); !strings.Contains(got, "lock: migrate") {
		c.Errorf("before the target's repair the configuration is\n%s\nwant the lock of the migration", got)
	}

	c.spawn(2)
	c.awaitEnd(2, Tunnel)
	c.do(2, verbs.Resize, "disk", "scsi0", "size", "16M")
	c.here(2, "scsi0: shared:100/vm-100-disk-0.qcow2,size=16M")
	c.status(2, "paused")
}

// fillTree saves files until the tree has no byte left, and returns their directory.
func (c *cluster) fillTree() string {
	c.Helper()
	dir := filepath.Join(c.tree(1), "filler")
	c.must(os.Mkdir(dir, 0o755))
	for i, size := 0, layout.MaxFile; size > 0; i++ {
		err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), bytes.Repeat([]byte("x"), size), 0o640)
		if errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else {
			c.must(err)
		}
	}
	return dir
}

func TestAVMGoesOnAtItsSourceIfTheTreeHasNoRoomForTheHandOver(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	const longer = "a-storage-with-a-longer-name" // so the configuration grows
	c.addStorages("dir: " + longer + "\n\tpath " + c.storages(1) + "/" + longer + "\n\tcontent images\n")
	c.vm("scsi0: " + c.volume("local", "raw", "one") + ",size=8M")
	c.do(1, verbs.Start)

	// The node's lock of the VM holds the source back in the hand-over.
	c.halt(2, syscall.SIGTERM)
	c.drop(1, Migrate, "target", "n2", "online", "1", "with-local-disks", "1", "targetstorage", longer)
	c.until("the lock of the migration", func() bool { return strings.Contains(c.conf(1), "lock: migrate") })
	unlock, err := c.place(1).Lock(t.Context(), 100)
	c.must(err)
	c.spawn(2)
	c.until("the hand-over", func() bool { return strings.Contains(c.file(1, Migrate), "handing-over: 1") })
	filler := c.fillTree()
	unlock()
	c.status(1, "running")

	c.must(os.RemoveAll(filler))
	c.awaitEnd(1, Migrate)
	if got := c.file(1, Migrate); !strings.Contains(got, "cannot hand the guest over") {
		t.Errorf("the migration has ended with\n%s\nwant a failed hand-over", got)
	}
	c.until("the target has freed its copy", func() bool { return c.volumes(2, longer) == nil })
	c.whole("running")
}
