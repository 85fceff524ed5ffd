package replication

import (
	"context"
	"fmt"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// SyncForMigration runs the job that replicates a guest to a node, for the task that has locked the
// guest to migrate it there. It returns the copy.
func (n Node) SyncForMigration(ctx context.Context, j job.Job, run replica.Job, pass replica.Pass) (replica.Copy, error) {
	say := func(format string, args ...any) { j.Log.Printf("replication: %s", fmt.Sprintf(format, args...)) }
	if _, err := n.replicate(ctx, Job{Job: run, Kind: j.Kind}, time.Now().Unix(), say, purpose{lock: guestkit.LockMigrate, pass: pass}); err != nil {
		return replica.Copy{}, fmt.Errorf("replication job %s: %w", run.ID, err)
	}
	// The target has written the record, and this node may not have seen that yet.
	r, err := replica.Update(ctx, n.Tree, j.VMID, func(*replica.Record) error { return nil })
	return r.Copies[run.Target], err
}

// NoteDeparture takes the stamps of the volumes that a guest has left here by a migration or a takeover, so that
// the checks notice writes to them before the first run.
func (n Node) NoteDeparture(ctx context.Context, kind layout.Kind, vmid uint32) error {
	_, release, err := n.Turns.Take(ctx, vmid)
	if err != nil {
		return nil // a run has begun, which compares the volumes
	}
	defer release()
	r, err := replica.Read(view.Of(n.Tree), vmid)
	k, own := &keeper{node: n, guest: n.guest(kind, vmid)}, r.Copies[n.Name]
	if err != nil || !own.IsComplete() || own.State == "" || n.has(vmid, pendingFile) || k.hasStamps(own) {
		return err
	}
	_, missing := k.inspect(ctx, own)
	if running, err := k.guest.Guest.Running(ctx, vmid); err != nil || running || missing != "" {
		return err
	}
	return k.noteApplied(ctx, own)
}
