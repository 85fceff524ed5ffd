package power

import (
	"context"
	"errors"
	"sync"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Starter is a node's driver for one kind of guest.
type Starter interface {
	// Running reports whether a guest has a process.
	Running(ctx context.Context, vmid uint32) (bool, error)
}

// AwaitOrWithdraw waits for the start of a guest whose power file a command has just written. If the
// start fails, it writes "stopped", so that the agent does not try again after the command has
// reported the failure. A later write of the power file by somebody else stays in force.
func AwaitOrWithdraw(ctx context.Context, tree pvefs.Tree, g layout.Guest, driver Starter, await func() error) error {
	mark := Mark(tree, g, nil)
	failure := await()
	if failure == nil || ctx.Err() != nil || errors.Is(failure, ErrWithdrawn) {
		return failure
	}
	if isRunning, err := driver.Running(ctx, g.VMID); err != nil || isRunning {
		return errors.Join(failure, err)
	}
	return errors.Join(failure, tree.Retry(ctx, func() error { return WriteOff(tree, g.Node, g.VMID, mark) }))
}

// withdrawTime is how long a command gets to withdraw its failed start.
const withdrawTime = 3 * time.Second

// FailedStarts keeps an agent from repeating a failed start at once, as it would after any event, before
// the command has withdrawn it. The zero value is ready.
type FailedStarts struct{ byVMID sync.Map }

type failedStart struct {
	mark string
	time time.Time
	err  error
}

// Run carries out a step. For a start that has just failed with the same files, it returns that failure instead.
func (f *FailedStarts) Run(vmid uint32, verb Verb, r Request, step func() error) error {
	if value, hasFailed := f.byVMID.Load(vmid); hasFailed && verb == DoStart {
		if last := value.(failedStart); last.mark == r.Mark && time.Since(last.time) < withdrawTime {
			return last.err
		}
	}
	err := step()
	if verb == DoStart && err != nil {
		f.byVMID.Store(vmid, failedStart{r.Mark, time.Now(), err})
	} else if verb == DoStart {
		f.byVMID.Delete(vmid)
	}
	return err
}

// ErrWithdrawn is the error of a start during which the power file has turned to "stopped".
var ErrWithdrawn = errors.New("the guest was stopped before it had started")

// IsOff reports whether a guest's power file says "stopped". One that cannot be read does not.
func IsOff(tree pvefs.Tree, vmid uint32) bool {
	state, err := view.Of(tree).Power(vmid)
	return err == nil && state == string(Stopped)
}
