package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A guest's operation lock is stored in the files of the node's unfinished tasks (see tasks.LockKey), so it
// outlasts a crash and ends with the repair. A task first stores its access and then looks for a conflict,
// so of two tasks at least one sees the other, and steps back.

// repairFailedKey is where a task notes why its repair has failed.
const repairFailedKey = "repair-failed"

// The first and the longest pause of a task that waits for the lock.
const (
	firstLockPoll = 10 * time.Millisecond
	lastLockPoll  = 200 * time.Millisecond
)

// declaredLock returns the guest in the id of a request and the access that its type declares, or "".
func (r Request) declaredLock() (uint32, tasks.Access) {
	vmid, isGuest := layout.ParseVMID(r.ID)
	if !isGuest {
		return 0, ""
	}
	t, _ := tasks.Find(r.Type) // an unknown type declares none
	return vmid, t.Access
}

// accessTo returns the state of a task's lock on a guest.
func (f File) accessTo(vmid uint32) tasks.Access {
	if own, declared := f.Request.declaredLock(); own == vmid {
		return cmp.Or(f.locks[vmid], declared)
	}
	return f.locks[vmid]
}

// lockHolders returns the unfinished tasks of a node whose lock on a guest is in the way, but for the one called except.
func lockHolders(tree pvefs.Tree, node string, vmid uint32, isInTheWay func(tasks.Access) bool, except string) (holders []File, err error) {
	all, err := scan(tree, Dir(node))
	for _, f := range all {
		if f.UPID.Type != "" && f.Name != except && f.IsUnfinished() && isInTheWay(f.accessTo(vmid)) {
			holders = append(holders, f)
		}
	}
	return holders, err
}

// GiveUpFailedRepairs takes the lock of a guest from the tasks of a node whose repair has failed. They then
// leave the guest alone. A task that runs, or whose repair has yet to be tried, keeps its lock.
func GiveUpFailedRepairs(tree pvefs.Tree, node string, vmid uint32) error {
	holders, err := lockHolders(tree, node, vmid, tasks.Access.IsHeld, "")
	err = ignoreNoTasks(err)
	for _, f := range holders {
		if f.repairFailure != "" {
			err = errors.Join(err, appendTo(tree, filepath.Join(Dir(node), f.Name), tasks.Line(tasks.LockKey, lockLine(vmid, tasks.Revoked))))
		}
	}
	return err
}

// IsRevoked reports whether an operator has taken the lock of a guest from the task.
func (l *Log) IsRevoked() bool {
	return l != nil && slices.Contains(slices.Collect(maps.Values(l.locks)), tasks.Revoked)
}

func lockLine(vmid uint32, state tasks.Access) string { return fmt.Sprintf("%d=%s", vmid, state) }

// setLock stores the state of the task's lock on a guest.
func (l *Log) setLock(ctx context.Context, vmid uint32, state tasks.Access) error {
	if l.locks[vmid] == state {
		return nil
	}
	if err := l.agent.TaskTree.Retry(ctx, func() error { return l.keep(tasks.LockKey, lockLine(vmid, state)) }); err != nil {
		return fmt.Errorf("cannot store the lock of guest %d: %w", vmid, err)
	}
	l.locks[vmid] = state
	return nil
}

// findLockHolders returns the other tasks that keep this one from an access to a guest.
func (l *Log) findLockHolders(ctx context.Context, vmid uint32, access tasks.Access) (holders []File, err error) {
	isInTheWay := func(other tasks.Access) bool {
		return other.Excludes(access) || other == tasks.BackingUp && slices.Contains(l.awaitedLocks, string(tasks.BackingUp))
	}
	err = l.agent.TaskTree.Retry(ctx, func() (err error) {
		holders, err = lockHolders(l.agent.TaskTree, l.agent.Node, vmid, isInTheWay, l.upid)
		return err
	})
	return holders, err
}

// IsLockedByOther reports whether another task of the node has the lock of a guest exclusively.
func (l *Log) IsLockedByOther(ctx context.Context, vmid uint32) (bool, error) {
	if l.hasLock(vmid, tasks.Shared) {
		return false, nil
	}
	holders, err := l.findLockHolders(ctx, vmid, tasks.Shared)
	return len(holders) > 0, err
}

// tryLock takes the lock of a guest, or returns the tasks that are in the way.
func (l *Log) tryLock(ctx context.Context, vmid uint32, access tasks.Access) (holders []File, err error) {
	if l.locks[vmid] != access {
		if holders, err = l.findLockHolders(ctx, vmid, access); holders != nil || err != nil {
			return holders, err
		}
		if err := l.setLock(ctx, vmid, access); err != nil {
			return nil, err
		}
	}
	return l.findLockHolders(ctx, vmid, access)
}

// LockGuest takes the operation lock of a guest until the task has ended and is repaired, or calls UnlockGuest.
// A task calls it for a guest that its type does not declare an access to.
// It waits for the tasks in the way, but fails if the guest has a "lock" line or the repair of one has failed.
func (l *Log) LockGuest(ctx context.Context, vmid uint32, access tasks.Access) error {
	if l.hasLock(vmid, access) {
		return nil
	}
	return l.awaitLock(ctx, vmid, access)
}

// hasLock reports whether the task has at least an access to a guest. Outside a task no lock is needed.
func (l *Log) hasLock(vmid uint32, access tasks.Access) bool {
	return l == nil || l.agent == nil || l.locks[vmid] == access || l.locks[vmid] == tasks.Exclusive
}

func (l *Log) awaitLock(ctx context.Context, vmid uint32, access tasks.Access) error {
	holders, err := l.tryLock(ctx, vmid, access)
	if err != nil {
		return err
	}
	sayWaiting := sync.OnceFunc(func() { l.Printf("waiting for another task that is working on guest %d: %s", vmid, holders[0].Name) })
	for delays := wait.Doubling(firstLockPoll, lastLockPoll); holders != nil; {
		if err := cmp.Or(l.setLock(ctx, vmid, tasks.Waiting), l.checkWaiting(vmid, holders)); err != nil {
			return err
		}
		sayWaiting()
		delay := delays.Next()
		if err := wait.Sleep(ctx, delay/2+rand.N(delay)); err != nil { // unequal, or two tasks would keep stepping back together
			return fmt.Errorf("the task %s is working on guest %d: %w", holders[0].Name, vmid, err)
		}
		if holders, err = l.tryLock(ctx, vmid, access); err != nil {
			return err
		}
	}
	if isLost, err := l.HasLost(ctx, vmid); isLost || err != nil {
		return cmp.Or(err, fmt.Errorf("VMID %d was given to another guest before this task got its lock", vmid))
	}
	return nil
}

// checkWaiting says why a task should not wait for the holders of a guest's lock. With skiplock, it removes
// that reason instead.
func (l *Log) checkWaiting(vmid uint32, holders []File) error {
	if l.request.Params["skiplock"] == "1" {
		return GiveUpFailedRepairs(l.agent.TaskTree, l.agent.Node, vmid)
	}
	if t, _ := tasks.Find(l.request.Type); !t.Internal { // the receiver of a migration finds the line of its sender
		if err := l.checkLockLine(vmid); err != nil {
			return err
		}
	}
	for _, f := range holders {
		if f.repairFailure != "" {
			return fmt.Errorf("guest %d %s", vmid, f.describeFailedRepair())
		}
	}
	return nil
}

func (l *Log) checkLockLine(vmid uint32) error {
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		c, _, err := view.Of(l.agent.TaskTree).Guest(layout.Guest{VMID: vmid, Node: l.agent.Node, Kind: kind})
		if err == nil && !slices.Contains(l.awaitedLocks, c.Main.Get("lock")) { // the handler reports a file that it cannot read
			return c.CheckLock()
		}
	}
	return nil
}

// UnlockGuest lets other tasks work on a guest before this one has ended.
func (l *Log) UnlockGuest(ctx context.Context, vmid uint32) error {
	if l == nil || !l.locks[vmid].IsHeld() && l.locks[vmid] != tasks.BackingUp {
		return nil
	}
	return l.setLock(ctx, vmid, tasks.Released)
}

// WithGuestLock has the operation lock of a guest for the time of work.
func (l *Log) WithGuestLock(ctx context.Context, vmid uint32, access tasks.Access, work func() error) error {
	if l.hasLock(vmid, access) {
		return work()
	}
	err := l.awaitLock(ctx, vmid, access)
	if err == nil {
		err = work()
	}
	l.unlockOrSay(ctx, vmid)
	return err
}

func (l *Log) unlockOrSay(ctx context.Context, vmid uint32) {
	if err := l.UnlockGuest(context.WithoutCancel(ctx), vmid); err != nil {
		l.Printf("%s; it lasts until this task has ended", err)
	}
}

// LockForBackup waits for the tasks that work on a guest, also for its snapshots, and calls setLine with the
// operation lock. From then on until release is called, only the tasks of snapshot jobs wait for the
// backup: it may hang, and "qm unlock" has to free the guest from it. release is never nil.
func (l *Log) LockForBackup(ctx context.Context, vmid uint32, setLine func() error) (release func(), err error) {
	if l.hasLock(vmid, tasks.Shared) {
		return func() {}, setLine()
	}
	l.awaitedLocks = []string{"snapshot", "snapshot-delete"}
	if err = l.awaitLock(ctx, vmid, tasks.Shared); err == nil {
		err = l.agent.TaskTree.Retry(ctx, func() error { return l.NoteGuests(ctx, vmid) })
	}
	if err == nil {
		err = setLine()
	}
	if err == nil {
		_ = l.setLock(ctx, vmid, tasks.BackingUp) // else it keeps the lock itself
	}
	return func() { l.unlockOrSay(ctx, vmid) }, err
}

// ignoreNoTasks drops the error for a node that has never had a task.
func ignoreNoTasks(err error) error {
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}

func (f File) describeFailedRepair() string {
	return fmt.Sprintf("is reserved for the task %s, whose cleanup has failed: %s; remove the cause, or unlock the guest to give the cleanup up", f.Name, f.repairFailure)
}
