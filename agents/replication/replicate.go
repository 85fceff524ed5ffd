package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
)

// Volumes are those of guests, here and on the targets.
type Volumes interface {
	// Snapshots are those that a volume has; one that does not exist has none.
	Snapshots(ctx context.Context, id string) ([]string, error)
	Snapshot(ctx context.Context, id, name string) error
	DeleteSnapshot(ctx context.Context, id, name string) error
	// Received are the snapshots of a volume that another node has.
	Received(ctx context.Context, node, id string) ([]string, error)
	// Send brings a snapshot to another node: what has changed since base, or all.
	Send(ctx context.Context, node, id, base, name, rate string) error
}

// A run is one run of a job.
type run struct {
	*Scheduler
	job     Job
	volumes []string
}

func (r run) say(format string, args ...any) { r.Log(r.job.ID, fmt.Sprintf(format, args...)) }

// prefix begins the names of a job's snapshots.
func (r run) prefix() string { return "__replicate_" + r.job.ID + "_" }

// replicate runs a job and notes how it ended.
func (s *Scheduler) replicate(ctx context.Context, j Job, now int64) error {
	r := run{Scheduler: s, job: j}
	state := s.States[j.ID]
	state.LastNode, state.LastTry = s.Node, now
	r.say("start replication job")
	err := r.begin(ctx)
	if err == nil && j.Remove != "" {
		if err = r.remove(ctx); err == nil {
			r.say("end replication job")
			delete(s.States, j.ID)
			return nil
		}
	}
	if err == nil {
		state.Storages = r.storages()
		err = r.sync(ctx, now)
	}
	if err != nil {
		r.say("end replication job with error: %s", err)
		state.Failures, state.Error = state.Failures+1, err.Error()
	} else {
		r.say("end replication job")
		state.LastSync, state.Failures, state.Error = now, 0, ""
	}
	s.States[j.ID] = state
	return err
}

// begin finds out what there is to do.
func (r *run) begin(ctx context.Context) error {
	volumes, pid, err := r.Of(ctx, r.job.Guest.VMID)
	if err != nil {
		return err
	}
	r.volumes = volumes
	r.say("guest => %s %d, running => %d", guestkit.Noun(r.job.Guest.Kind), r.job.Guest.VMID, pid)
	r.say("volumes => %s", strings.Join(volumes, ","))
	return nil
}

func (r run) storages() []string {
	var ids []string
	for _, volume := range r.volumes {
		id, _, _ := strings.Cut(volume, ":")
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// remove ends a job for good.
func (r run) remove(ctx context.Context) error {
	r.say("start job removal - mode '%s'", r.job.Remove)
	for _, volume := range r.volumes {
		if _, err := r.tidy(ctx, volume, nil); err != nil {
			return err
		}
	}
	if err := r.Drop(r.job.ID); err != nil {
		return err
	}
	r.say("job removed")
	return nil
}

// tidy deletes the job's snapshots of a volume but for the newest one that is among
// those to keep, which it returns.
func (r run) tidy(ctx context.Context, volume string, keep []string) (newest string, err error) {
	all, err := r.Volumes.Snapshots(ctx, volume)
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !strings.HasPrefix(name, r.prefix()) })
	for _, name := range all {
		// A later time is no shorter a number.
		if slices.Contains(keep, name) && cmp.Or(cmp.Compare(len(name), len(newest)), strings.Compare(name, newest)) > 0 {
			newest = name
		}
	}
	for _, name := range all {
		if name == newest {
			continue
		}
		r.say("delete stale replication snapshot '%s' on %s", name, volume)
		if err := r.Volumes.DeleteSnapshot(ctx, volume, name); err != nil {
			return "", err
		}
	}
	return newest, nil
}

// sync brings the volumes, all as they are now, to the target.
func (r run) sync(ctx context.Context, now int64) (err error) {
	bases := map[string]string{}
	for _, volume := range r.volumes {
		there, err := r.Volumes.Received(ctx, r.job.Target, volume)
		if err != nil {
			return err
		}
		if bases[volume], err = r.tidy(ctx, volume, there); err != nil {
			return err
		}
	}
	name := fmt.Sprintf("%s%d__", r.prefix(), now)
	var made []string
	defer func() {
		if err != nil {
			err = errors.Join(err, r.drop(context.WithoutCancel(ctx), made, func(string) string { return name }))
		}
	}()
	for _, volume := range r.volumes {
		r.say("create snapshot '%s' on %s", name, volume)
		if err := r.Volumes.Snapshot(ctx, volume, name); err != nil {
			return err
		}
		made = append(made, volume)
	}
	r.say("using secure transmission, rate limit: %s", limit(r.job.Rate))
	for _, volume := range r.volumes {
		if base := bases[volume]; base != "" {
			r.say("incremental sync '%s' (%s => %s)", volume, base, name)
		} else {
			r.say("full sync '%s' (%s)", volume, name)
		}
		if err := r.Volumes.Send(ctx, r.job.Target, volume, bases[volume], name, r.job.Rate); err != nil {
			return err
		}
	}
	made = nil // they are the next run's bases
	return r.drop(ctx, r.volumes, func(volume string) string { return bases[volume] })
}

// drop deletes a snapshot of each volume that has one to be deleted.
func (r run) drop(ctx context.Context, volumes []string, name func(volume string) string) (err error) {
	for _, volume := range volumes {
		if name := name(volume); name != "" {
			r.say("delete previous replication snapshot '%s' on %s", name, volume)
			err = errors.Join(err, r.Volumes.DeleteSnapshot(ctx, volume, name))
		}
	}
	return err
}

func limit(rate string) string {
	if rate == "" {
		return "none"
	}
	return rate + " MByte/s"
}
