package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
)

// readyPoll is how often AwaitReady probes.
const readyPoll = 100 * time.Millisecond

// The reasons why a container ends before it is ready.
var (
	ErrExited        = errors.New("its program has exited")
	ErrStopRequested = errors.New("it was asked to stop")
)

// AwaitReady waits until a container that has just started has been ready for settle, as the setting ready
// with which it runs defines that: a program may open its port before it finds that it cannot read its data.
// It fails as soon as the container's first process exits, even if a restart policy starts another.
// The error is ErrStopRequested if somebody has stopped or rebooted the container.
func (n Node) AwaitReady(ctx context.Context, vmid uint32, timeout, settle time.Duration) error {
	wasStopRequested := n.watchStopRequest(vmid)
	failure := n.probeUntilReady(ctx, vmid, timeout, settle)
	if failure == nil || ctx.Err() != nil {
		return failure
	}
	if err := n.AwaitEndHandled(ctx, vmid); err != nil {
		return errors.Join(failure, err)
	}
	if wasStopRequested(errors.Is(failure, ErrExited)) {
		return ErrStopRequested
	}
	return failure
}

// watchStopRequest returns a function that reports whether somebody has stopped or rebooted a container since.
// The agent also writes "stopped", after a program has exited by itself, but it notes that write in the container's Exit.
func (n Node) watchStopRequest(vmid uint32) func(hasExited bool) bool {
	lastWrite := power.LastWrite(n.Tree, vmid)
	earlierExit, _ := n.records().LastExit(vmid)
	return func(hasExited bool) bool {
		exit, _ := n.records().LastExit(vmid)
		if power.IsOff(n.Tree, vmid) {
			return power.WrittenSince(n.Tree, vmid, exit.Power)
		}
		return hasExited && exit == earlierExit && power.WrittenSince(n.Tree, vmid, lastWrite)
	}
}

func (n Node) probeUntilReady(ctx context.Context, vmid uint32, timeout, settle time.Duration) error {
	r, _, err := n.records().Load(vmid)
	if err != nil {
		return err
	}
	target, began := r.ReadyTarget(r.Config[guest.ReadyKey]), time.Now()
	lastUnready := began
	for {
		if r.Init.PID == 0 || !host.Proc.Alive(r.Init) {
			return ErrExited
		}
		failure := target.Probe(ctx, nil)
		switch {
		case failure != nil && time.Since(began) >= timeout:
			return fmt.Errorf("it is not ready after %d seconds: %w", timeout/time.Second, failure)
		case failure != nil:
			lastUnready = time.Now()
		case time.Since(lastUnready) >= settle:
			return nil
		}
		if err := wait.Sleep(ctx, readyPoll); err != nil {
			return err
		}
	}
}
