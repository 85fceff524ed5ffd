package migrate

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/verbs"
)

// beginMigrationToSilentNode starts a migration from n2 that keeps its lock, because n3 does not answer.
func (c *cluster) beginMigrationToSilentNode() {
	c.Helper()
	c.must(os.MkdirAll(filepath.Join(c.dir, task.Dir("n3")), 0o755))
	members, err := os.ReadFile(filepath.Join(c.tree(2), ".members"))
	c.must(err)
	c.write(2, ".members", strings.Replace(string(members), `"online": 0`, `"online": 1`, 1))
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
	c := newCluster(t)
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
	c := newCluster(t)
	c.vm()
	c.do(1, Migrate, "target", "n2")
	c.beginMigrationToSilentNode()

	// This is the file of a receiving task whose process was killed at the hand-over.
	const killed = "UPID:n2:003FFFFF:00000001:00000001:" + Tunnel + ":100:root@pam:"
	c.write(2, filepath.Join(task.Dir("n2"), killed), requestOf(Tunnel, []string{"source", "n1", "session", "first", "commit", "1"}).String())
	c.until("the repair", func() bool {
		f, err := task.Named(c.tree(2), "n2", killed)
		return err == nil && strings.Contains(f.Status, "its agent ended")
	})
	c.checkLockLastsAsLongAsMigration()
}
