package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/layout"
)

// maxMoves is how many guests of a kind follow their files at the same time.
const maxMoves = 4

// retryWaits are the pauses after the first failed migrations. After the last one, only a change
// of the file starts another, because each attempt may restart a container.
var retryWaits = []time.Duration{3 * time.Second, 15 * time.Second, 75 * time.Second}

// haWait is how long HA gets to begin a migration that it was asked for.
const haWait = 40 * time.Second

// An attempt is the state of the migrations of one guest to its file.
type attempt struct {
	running  bool
	version  string // of the file after the last migration
	failures int    // with that version
	next     time.Time
}

// versionOf tells one place and save of a guest's file from the next.
func (k *Keeper) versionOf(file layout.Guest) string {
	path := filepath.Join(k.files.Tree, file.Path())
	text, e1 := os.ReadFile(path)
	info, e2 := os.Stat(path)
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
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.attempts[d.vmid]
	if a == nil {
		return false, true
	}
	return a.running, !a.running && (a.version != version || a.failures <= len(retryWaits) && time.Now().After(a.next))
}

// beginMove has a guest migrated in the background, and notes the result.
func (k *Keeper) beginMove(ctx context.Context, d desired) {
	version := k.versionOf(d.file)
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.attempts[d.vmid]
	if a == nil || a.version != version {
		a = &attempt{}
		k.attempts[d.vmid] = a
	}
	a.running = true
	failures := a.failures
	k.moves.Go(func() {
		err := k.move(ctx, d)
		if err == nil && d.managed && failures > 0 {
			err = errors.New("HA has not migrated the guest; see 'ha-manager status'")
		}
		if err != nil && ctx.Err() == nil {
			k.noteProblem(ctx, d, err)
		}
		version := k.versionOf(d.file)
		k.mu.Lock()
		defer k.mu.Unlock()
		wait := retryWaits[min(failures, len(retryWaits)-1)]
		if d.managed {
			wait = max(wait, haWait)
		}
		*a = attempt{version: version, failures: failures + 1, next: time.Now().Add(wait)}
		k.Wake(d.vmid)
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
		r.Params["online"], r.Params["with-local-disks"] = "1", "1"
	}
	return task.Ask(ctx, k.files.Tree, k.files.Node, r)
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
