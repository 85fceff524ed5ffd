package migrate

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/verbs"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/system"
)

// beginMigrationToSilentNode starts a migration from n2 that keeps its lock, because n3 does not answer.
func (c *cluster) beginMigrationToSilentNode() {
	c.Helper()
	c.drop(2, Migrate, "target", "n3", "online", "1")
	c.until("the lock of the next migration", func() bool { return strings.Contains(c.conf(2), "lock: migrate") })
}

// checkLockLastsAsLongAsMigration requires that the VM is locked until its migration from n2 is stopped.
func (c *cluster) checkLockLastsAsLongAsMigration() {
	c.Helper()
	if got := c.conf(2); !strings.Contains(got, "lock: migrate") {
		c.Errorf("after the repair the configuration is\n%s\nwant the lock of this migration:\n%s", got, c.file(2, Migrate))
	}
	c.stop(2, Migrate)
	c.awaitEnd(2, Migrate)
	c.here(2)
}

func TestALateRepairOnTheSourceLeavesTheNextMigrationLocked(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3)
	c.halt(2, syscall.SIGTERM)
	c.spawn(2, onlyTasksEnv+"=1") // so the source still waits for the VM to resume when it is killed
	c.vm()
	c.do(1, verbs.Start)
	c.drop(1, Migrate, "target", "n2", "online", "1")
	c.awaitEnd(2, Tunnel)
	c.halt(1, syscall.SIGKILL)
	c.halt(2, syscall.SIGTERM)
	c.spawn(2)
	c.status(2, "running")

	c.beginMigrationToSilentNode()
	c.spawn(1)
	c.awaitEnd(1, Migrate)
	if got := c.file(1, Migrate); !strings.Contains(got, "its agent ended") {
		t.Errorf("the first migration has ended with\n%s\nwant the status of a repair", got)
	}
	c.checkLockLastsAsLongAsMigration()
	c.status(2, "running")
}

func TestALateRepairOnTheTargetLeavesTheNextMigrationLocked(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3)
	c.vm()
	c.do(1, Migrate, "target", "n2")
	c.beginMigrationToSilentNode()

	// This is the file of a receiving task whose process was killed while it waited for the operation lock.
	const killed = "UPID:n2:003FFFFF:00000001:00000001:" + Tunnel + ":100:root@pam:"
	c.write(2, filepath.Join(task.Dir("n2"), killed), requestOf(Tunnel, []string{"source", "n1", "session", "first", tasks.LockKey, "100=" + string(tasks.Waiting)}).String())
	c.until("the repair", func() bool {
		f, err := task.Named(pvefs.At(c.tree(2)), "n2", killed)
		return err == nil && strings.Contains(f.Status, "its agent ended")
	})
	c.checkLockLastsAsLongAsMigration()
}

func TestANodeReceivesAVMOnlyAfterItsOwnMigrationHasEnded(t *testing.T) {
	system.Test(t)
	t.Parallel()
	c := newCluster(t)
	c.vm()
	c.do(1, verbs.Start)
	c.do(1, Migrate, "target", "n2", "online", "1")

	// This process stands for that of the first migration, which is stalled before its cleanup.
	stalled := exec.Command("sleep", "infinity")
	c.must(stalled.Start())
	kill := sync.OnceFunc(func() { stalled.Process.Kill(); stalled.Wait() })
	defer kill()
	process, err := host.Proc.Find(stalled.Process.Pid)
	c.must(err)
	name := fmt.Sprintf("UPID:n1:%08X:%08X:%08X:%s:100:root@pam:", process.PID, process.Start, time.Now().Unix(), Migrate)
	c.write(1, filepath.Join(task.Dir("n1"), name), requestOf(Migrate, []string{"target", "n2", "session", "first", "ran", "1"}).String())

	if _, err := c.task(2, Migrate, "target", "n1", "online", "1"); err == nil || !strings.Contains(err.Error(), "earlier migration") {
		c.Fatalf("the migration back ended with %v, want an error about the earlier migration", err)
	}
	c.here(2)
	kill()
	c.do(2, Migrate, "target", "n1", "online", "1")
	if f, err := task.Named(pvefs.At(c.tree(1)), "n1", name); err != nil || f.IsUnfinished() {
		c.Errorf("the VM is back before the repair of its first migration: %+v, %v", f, err)
	}
	c.here(1)
	c.status(1, "running")
}

func TestALateRepairCleansUpAfterAVMThatIsGoneOrOnAThirdNode(t *testing.T) {
	for name, path := range map[string]string{"gone": "nodes/n3/100.conf", "on a third node": "nodes/n3/qemu-server/100.conf"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClusterOf(t, 3)
			volume := c.volume("local", "raw", "one")
			c.vm("scsi0: " + volume)
			c.do(1, verbs.Start)
			c.halt(1, syscall.SIGKILL)
			c.must(os.Rename(filepath.Join(c.tree(1), "nodes/n1/qemu-server/100.conf"), filepath.Join(c.tree(1), path)))
			if name != "gone" {
				_, err := holder.Update(t.Context(), pvefs.At(c.tree(1)), 100, func(r *holding.Record) bool {
					*r = holding.Record{Node: "n3", Kind: layout.QEMU, State: holding.Running}
					return true
				})
				c.must(err)
			}

			// This is the file of a task that was killed at the hand-over.
			const killed = "UPID:n1:003FFFFF:00000001:00000001:" + Migrate + ":100:root@pam:"
			notes := []string{"target", "n2", "session", "first", "ran", "1", "handing-over", "1", "moved", volume + " " + volume}
			c.write(1, filepath.Join(task.Dir("n1"), killed), requestOf(Migrate, notes).String())
			c.spawn(1)
			c.awaitEnd(1, Migrate)
			if runs, err := c.place(1).Running(t.Context(), 100); runs || err != nil {
				t.Errorf("the old QEMU runs: %t, %v; want it ended", runs, err)
			}
			if entries, err := trash.Dir(t.Context(), pvefs.At(c.tree(1))).Holding(volume, "n1"); err != nil || len(entries) != 1 {
				t.Errorf("the trash has %v (%v), want one entry for %s", entries, err, volume)
			}
			c.holds(1, volume, "one")
		})
	}
}

func TestAMigrationForAMovedFileIsRefusedIfTheFileHasMovedOn(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.vm()
	if _, err := c.task(1, Migrate, "target", "n2", tasks.FollowsFile, "1"); err == nil || !strings.Contains(err.Error(), "moved to node 'n1' meanwhile") {
		c.Errorf("got %v, want a refusal that names the node of the file", err)
	}
	c.here(1)
}
