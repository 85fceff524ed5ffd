// Package steps orders the steps of one replication run, whatever its source and target are.
package steps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/schedule"
)

// A Source is a guest's volumes on its own node. A snapshot is whatever tells the changes since a
// run: one of the storage, or a dirty bitmap.
type Source interface {
	// Snapshots returns those of a volume; one that does not exist has none.
	Snapshots(ctx context.Context, volume string) ([]string, error)
	Snapshot(ctx context.Context, volume, name string) error
	DeleteSnapshot(ctx context.Context, volume, name string) error
	// Hold makes the snapshots that take creates show one moment. bases has the snapshot of each
	// volume from which its changes are known. It may call take again after an error.
	Hold(ctx context.Context, bases map[string]string, take func() error) error
}

// A Target is the node that gets the copy.
type Target interface {
	// Prepare returns, by volume, the snapshot whose content the copy has.
	Prepare(ctx context.Context) (map[string]string, error)
	// Send transfers a snapshot: the changes since base, or whatever differs for "".
	Send(ctx context.Context, volume, base, name string) error
	// Commit makes all that was sent the new copy.
	Commit(ctx context.Context, name string) error
	// Purge deletes the copy.
	Purge(ctx context.Context) error
}

// A Run is one run of a job.
type Run struct {
	Job     schedule.Job
	Volumes []string // sorted
	PID     int      // of the guest, 0 if it is stopped
	Source  Source
	Target  Target
	Drop    func() error // removes the job from replication.cfg
	Say     schedule.Say
}

// Do brings the copy up to date, or removes the job. now names the snapshots.
func (r Run) Do(ctx context.Context, now int64) (schedule.Outcome, error) {
	r.Say("guest => %s %d, running => %d", guestkit.Noun(r.Job.Kind), r.Job.VMID, r.PID)
	r.Say("volumes => %s", strings.Join(r.Volumes, ","))
	if r.Job.Remove != "" {
		return schedule.Outcome{}, r.remove(ctx)
	}
	var storages []string
	for _, volume := range r.Volumes {
		id, _, _ := strings.Cut(volume, ":")
		storages = append(storages, id)
	}
	return schedule.Outcome{Storages: slices.Compact(storages)}, r.sync(ctx, now)
}

// StatePrefix begins the names of a job's snapshots.
func StatePrefix(id string) string { return replica.StatePrefix + id + "_" }

// owns reports whether a snapshot is one of the job, also under a VMID that its guest had before.
func (r Run) owns(snapshot string) bool {
	const digits = "0123456789"
	rest, isOfJob := strings.CutPrefix(snapshot, replica.StatePrefix)
	return isOfJob && strings.HasPrefix(strings.TrimLeft(rest, digits), strings.TrimLeft(r.Job.ID, digits)+"_")
}

func (r Run) remove(ctx context.Context) error {
	r.Say("start job removal - mode '%s'", r.Job.Remove)
	if r.Job.Remove == "full" {
		if err := r.Target.Purge(ctx); err != nil {
			return err
		}
	}
	for _, volume := range r.Volumes {
		if _, err := r.deleteStale(ctx, volume, ""); err != nil {
			return err
		}
	}
	if err := r.Drop(); err != nil {
		return err
	}
	r.Say("job removed")
	return nil
}

// deleteStale deletes the job's snapshots of a volume except for one, which it returns if it exists.
func (r Run) deleteStale(ctx context.Context, volume, keep string) (kept string, err error) {
	all, err := r.Source.Snapshots(ctx, volume)
	if err != nil {
		return "", err
	}
	for _, name := range slices.Clone(all) {
		switch {
		case name == keep:
			kept = name
		case r.owns(name):
			r.Say("delete stale replication snapshot '%s' on %s", name, volume)
			if err := r.Source.DeleteSnapshot(ctx, volume, name); err != nil {
				return "", err
			}
		}
	}
	return kept, nil
}

func (r Run) sync(ctx context.Context, now int64) error {
	received, err := r.Target.Prepare(ctx)
	if err != nil {
		return err
	}
	bases := map[string]string{}
	for _, volume := range r.Volumes {
		if bases[volume], err = r.deleteStale(ctx, volume, received[volume]); err != nil {
			return err
		}
	}
	name := newState(r.Job.ID, now, received)
	made := map[string]string{}
	err = r.Source.Hold(ctx, bases, func() error {
		for _, volume := range r.Volumes {
			if made[volume] != "" { // Hold may try again after an error
				continue
			}
			r.Say("create snapshot '%s' on %s", name, volume)
			if err := r.Source.Snapshot(ctx, volume, name); err != nil {
				return err
			}
			made[volume] = name
		}
		return nil
	})
	if err == nil {
		err = r.send(ctx, bases, name)
	}
	if err != nil {
		return errors.Join(err, r.deletePrevious(context.WithoutCancel(ctx), made))
	}
	// If the commit fails, only its answer may be lost. Both snapshots stay, and the next run asks the target.
	if err := r.Target.Commit(ctx, name); err != nil {
		return err
	}
	return r.deletePrevious(context.WithoutCancel(ctx), bases)
}

// maxLead is how many seconds the name of a state may be ahead of the clock. More comes from a wrong clock.
const maxLead = 60

// newState names the snapshots of a run. Its time is later than that of the copy, so that even runs
// within one second never repeat the name of an older state that is still kept.
func newState(id string, now int64, received map[string]string) string {
	next := now
	for _, name := range received {
		if last := replica.StateTime(name); last <= now+maxLead {
			next = max(next, last+1)
		}
	}
	return fmt.Sprintf("%s%d__", StatePrefix(id), next)
}

func (r Run) send(ctx context.Context, bases map[string]string, name string) error {
	limit := "none"
	if r.Job.Rate != "" {
		limit = r.Job.Rate + " MByte/s"
	}
	r.Say("using secure transmission, rate limit: %s", limit)
	for _, volume := range r.Volumes {
		if base := bases[volume]; base != "" {
			r.Say("incremental sync '%s' (%s => %s)", volume, base, name)
		} else {
			r.Say("full sync '%s' (%s)", volume, name)
		}
		if err := r.Target.Send(ctx, volume, bases[volume], name); err != nil {
			return fmt.Errorf("volume '%s': %w", volume, err)
		}
	}
	return nil
}

// deletePrevious deletes the job's snapshot that is named for each volume.
func (r Run) deletePrevious(ctx context.Context, names map[string]string) (err error) {
	for _, volume := range r.Volumes {
		if name := names[volume]; r.owns(name) {
			r.Say("delete previous replication snapshot '%s' on %s", name, volume)
			err = errors.Join(err, r.Source.DeleteSnapshot(ctx, volume, name))
		}
	}
	return err
}
