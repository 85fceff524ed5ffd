package power

import (
	"cmp"
	"context"
	"errors"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
)

// withdrawPoll is how often the power file is read while a hookscript of a start runs.
const withdrawPoll = 100 * time.Millisecond

// A StartWatch notices that a start is no longer wanted.
type StartWatch struct {
	boot  *Boot
	vmid  uint32
	wasOn bool // a start for a backup does not come from the power file
}

// WatchStart is called at the beginning of a start.
func (b *Boot) WatchStart(vmid uint32) StartWatch {
	return StartWatch{b, vmid, IsOn(b.Tree, vmid)}
}

// Err returns ErrWithdrawn once the power file says "stopped", or the node shuts the guest down.
func (w StartWatch) Err() error {
	isStopped := w.wasOn && IsOff(w.boot.Tree, w.vmid)
	if isStopped || w.boot.Leaves(w.vmid) {
		return ErrWithdrawn
	}
	return nil
}

// During calls do with a context that ends when the start is withdrawn.
func (w StartWatch) During(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := cancelOn(ctx, w.Err)
	defer cancel()
	err := do(ctx)
	if err != nil && errors.Is(context.Cause(ctx), ErrWithdrawn) {
		return ErrWithdrawn
	}
	return cmp.Or(err, w.Err())
}

// Why a post-start hookscript is killed.
var (
	errGuestStopped = errors.New("killed, because the guest or the task of its start was stopped")
	errAgentStopped = errors.New("killed, because pveagent was stopped")
)

// RunPostStart runs the hookscript of a guest that has started, until it ends, the guest's process ends, or the guest or the task of its
// start is stopped. It returns the warning for the guest's status, or "".
func (b *Boot) RunPostStart(ctx context.Context, hooks guestkit.Hooks, vmid uint32, script string, process host.Process) (warning string) {
	if script == "" {
		return ""
	}
	isNoted := hooks.Output.BeginPostStart(vmid) == nil // on a full disk, only a stop of the guest ends the script
	defer hooks.Output.EndPostStart(vmid)
	hookCtx, cancel := cancelOn(context.WithoutCancel(ctx), func() error {
		isEnded := isNoted && !hooks.Output.IsPostStartWanted(vmid)
		switch {
		case ctx.Err() != nil:
			return errAgentStopped
		case isEnded, !host.Proc.Alive(process), IsOff(b.Tree, vmid), b.Leaves(vmid):
			return errGuestStopped
		}
		return nil
	})
	defer cancel()
	return hooks.Tell(hookCtx, vmid, script, guestkit.PostStart)
}

// cancelOn returns a context that ends with the first error of check as its cause.
func cancelOn(ctx context.Context, check func() error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for wait.Sleep(ctx, withdrawPoll) == nil {
			if err := check(); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
