package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// maxMoves is how many guests of a kind follow their files at the same time.
const maxMoves = 4

// retryWaits are the pauses after the first failed migrations. After the last one, only a change
// of the file starts another, because each attempt may restart a container.
var retryWaits = []time.Duration{3 * time.Second, 15 * time.Second, 75 * time.Second}

// haWait is how long HA gets to begin a migration that it was asked for.
const haWait = 40 * time.Second

// A migration takes a guest to its file.
type migration struct {
	vmid    uint32
	managed bool   // by HA
	version string // of the file afterwards; not to be read while the migration runs
}

// errNotArrived stands for a migration that has ended well. It counts as a failure for as long as the
// guest is still displaced, so that the next one waits.
var errNotArrived = errors.New("the guest has not arrived yet")

func backoff(failed reconcile.Attempt[*migration]) time.Duration {
	pause := retryWaits[min(failed.Failures, len(retryWaits))-1]
	if failed.Action.managed {
		return max(pause, haWait)
	}
	return pause
}

// versionOf tells one place and save of a guest's file from the next.
func (k *Keeper) versionOf(file layout.Guest) string {
	path := file.Path()
	text, e1 := k.files.Tree.ReadFile(path)
	info, e2 := k.files.Tree.Stat(path)
	if e1 != nil || e2 != nil {
		return ""
	}
	return fmt.Sprintf("%s %d %s", file.Node, info.ModTime().UnixNano(), text)
}

// attemptState reports whether a migration of a guest is under way, and whether one may begin.
func (k *Keeper) attemptState(d desired) (moving, due bool) {
	version := ""
	if d.displaced {
		version = k.versionOf(d.file)
	}
	last := k.migrations.Get(d.vmid)
	switch {
	case last.Running:
		return true, false
	case last.Action == nil || last.Action.version != version:
		return false, true
	}
	return false, last.Failures <= len(retryWaits) && !last.Waits(time.Now())
}

// beginMove has a guest migrated in the background, and notes the result.
func (k *Keeper) beginMove(ctx context.Context, d desired) {
	version := k.versionOf(d.file)
	k.migrations.Forget(func(vmid uint32, last reconcile.Attempt[*migration]) bool {
		return vmid == d.vmid && last.Action.version != version
	})
	m, isRepeat := &migration{vmid: d.vmid, managed: d.managed}, k.migrations.Get(d.vmid).Failures > 0
	k.migrations.Go(ctx, d.vmid, m, func(ctx context.Context) error {
		defer func() { m.version = k.versionOf(d.file) }()
		err := k.move(ctx, d)
		if err == nil && d.managed && isRepeat {
			err = errors.New("HA has not migrated the guest; see 'ha-manager status'")
		}
		if err != nil && ctx.Err() == nil {
			k.noteProblem(ctx, d, err)
		}
		return cmp.Or(err, errNotArrived)
	})
}

// move asks for the task that 'qm migrate' or 'pct migrate' asks for, and waits for it.
func (k *Keeper) move(ctx context.Context, d desired) error {
	select {
	case k.slots <- struct{}{}:
		defer func() { <-k.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if s, err := k.files.Standing(d.vmid); err != nil || s.File != d.file {
		return err // the file has moved again
	}
	r := task.Request{Type: guestkit.TaskType(d.file.Kind, "migrate"), ID: fmt.Sprint(d.vmid), User: "root@pam", Params: map[string]string{"target": d.file.Node}}
	switch {
	case d.managed:
		r.Type = "hamigrate"
	case d.file.Kind == layout.LXC:
		r.Params["restart"] = "1"
	case d.record.Runs():
		r.Params = guestkit.LiveMigration(d.file.Node)
	}
	if !d.managed {
		r.Params[tasks.FollowsFile] = "1"
	}
	return task.Asking{Tree: k.files.Tree, Node: k.files.Node, GoesOn: true}.Do(ctx, r)
}

// noteProblem puts the failure of a migration into the record, from where the status shows it.
func (k *Keeper) noteProblem(ctx context.Context, d desired, failure error) {
	k.log.Warn("cannot migrate the guest to the node that has its configuration file", "vmid", d.vmid, "target", d.file.Node, "err", failure)
	_, err := holder.Update(ctx, k.files.Tree, d.vmid, func(r *holding.Record) bool {
		r.Problem = failure.Error()
		return r.IsHeldBy(k.files.Node) && k.versionOf(d.file) != ""
	})
	if err != nil {
		k.log.Warn("cannot record the failure", "vmid", d.vmid, "err", err)
	}
}
