package node

import (
	"context"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/lxc/record"
)

var _ job.Stopper = Node{}

// Shutdowns are the shutdowns of containers that are under way.
func (n Node) Shutdowns() power.Shutdowns { return power.Shutdowns{Tree: n.Tree, RunDir: n.RunDir} }

// AwaitStopped waits until a container is off.
func (n Node) AwaitStopped(ctx context.Context, vmid uint32, since time.Time, limit time.Duration) error {
	return n.await(ctx, vmid, since, limit, "stopped")
}

// ForgetStopping removes the note that a container was asked to switch off.
func (n Node) ForgetStopping(vmid uint32) error {
	return n.records().Update(vmid, (*record.Record).ForgetStopping)
}

// listenWait is how long a first process gets to begin handling the shutdown signal.
const listenWait = time.Second

// ShutDownToRestart shuts a container down for a reboot, a migration or a backup. It is killed, with
// a warning, after the timeout, or early if its first process does not handle the shutdown signal.
func (n Node) ShutDownToRestart(ctx context.Context, j job.Job, timeout time.Duration) error {
	return j.ShutDownToRestart(ctx, restarting{n}, timeout, true)
}

// restarting does not wait for a container that cannot hear the request.
type restarting struct{ Node }

func (n restarting) AwaitStopped(ctx context.Context, vmid uint32, since time.Time, limit time.Duration) (err error) {
	deadline, unsent := time.Now().Add(limit), false
	for {
		slice := min(listenWait, time.Until(deadline))
		end := time.Now().Add(slice)
		if err = n.await(ctx, vmid, since, slice, "stopped"); err == nil || time.Now().Before(end) || slice < listenWait {
			return err
		}
		r, _, _ := n.records().Load(vmid) // without a record the wait ends by itself
		if unsent && r.Unsent {
			return job.ErrDeaf
		}
		unsent = r.Unsent
	}
}
