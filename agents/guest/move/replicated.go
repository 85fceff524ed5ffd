package move

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// A Replicator runs a replication job for the task that migrates its guest, and returns the copy.
// inPlace says that the target has the copies of the running guest's volumes open, so they must not be replaced.
type Replicator func(ctx context.Context, j job.Job, run replica.Job, inPlace bool) (replica.Copy, error)

type replicatorKey struct{}

// WithReplication lets the migrations of a context use the copies that replication jobs keep.
func WithReplication(ctx context.Context, r Replicator) context.Context {
	return context.WithValue(ctx, replicatorKey{}, r)
}

// findReplication notes the job that keeps a copy on the target, unless the migration names other storages.
func (j transfer) findReplication(ctx context.Context, p *Plan) error {
	v := view.Dir(j.Tree)
	jobs, e1 := replica.ReadJobs(v)
	r, e2 := replica.Read(v, j.VMID)
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	if err := j.refuseLostVolumes(ctx, p, r.Copies[p.Target]); err != nil {
		return err
	}
	p.mapping, p.olderStates = j.Text("targetstorage"), len(r.Copies[p.Target].Older)
	run, found := replica.To(jobs.Of(j.VMID, j.Node, r), p.Target)
	if !found || ctx.Value(replicatorKey{}) == nil || !r.Copies[p.Target].IsComplete() {
		return nil
	}
	if p.mapping == "" || p.mapping == run.Storage || p.mapping == Same && run.Storage == "" {
		p.replication, p.mapping, p.copied = &run, run.Storage, r.Copies[p.Target]
	}
	return nil
}

// refuseLostVolumes fails if this node lacks a volume of which the target has a copy. The migration
// would take that copy for the volume, however old or incomplete it is.
func (j transfer) refuseLostVolumes(ctx context.Context, p *Plan, c replica.Copy) error {
	copied := c.Volumes()
	for _, d := range c.Disks {
		copied = append(copied, d.Source)
	}
	for _, u := range uses(p.Config) {
		if p.live != nil || !u.main || !slices.Contains(copied, u.Volume.Volume) {
			continue
		}
		_, err := j.Catalog.LookUp(ctx, u.Volume.Volume)
		switch {
		case err == nil:
		case c.IsComplete():
			return fmt.Errorf("%w: %s: %w; the copy on node '%s' is %s, and 'pvesr activate %d' on that node makes it live",
				replica.ErrSourceLost, u.Key, err, p.Target, c.DescribeAge(), j.VMID)
		default:
			return fmt.Errorf("%w: %s: %w; the copy on node '%s' is incomplete", replica.ErrSourceLost, u.Key, err, p.Target)
		}
	}
	return nil
}

// markReplicated finds the volumes that travel by a replication run. Only a copy that came as snapshot
// streams has snapshots, and a running TPM brings its state itself.
func (p *Plan) markReplicated() {
	for _, u := range uses(p.Config) {
		for i, c := range p.Cargo {
			if p.replication != nil && u.main && c.Volume == u.Volume.Volume && schema.IsTrue(u.Options["replicate"], true) && (!c.Snapshots || p.hasSnapshots(c.Volume)) && !(c.State && c.Open) {
				p.Cargo[i].Replicated = true
			}
		}
	}
	if !slices.ContainsFunc(p.Cargo, func(c Cargo) bool { return c.Replicated }) {
		p.replication = nil
	}
}

// hasSnapshots reports whether the copy of a volume has its snapshots.
func (p *Plan) hasSnapshots(volume string) bool {
	for _, d := range p.copied.Disks {
		if d.Source == volume && len(d.Snapshots) > 0 {
			return true
		}
	}
	return false
}

// Limits of the runs before a live migration.
const (
	quickRun     = 500 * time.Millisecond // after a run this short, the next has little to send
	maxAheadRuns = 10
)

// replicateAhead brings the copy on the target up to date, if the guest moves by it. For a live
// migration it repeats the run for as long as that gets shorter.
func (m *Move) replicateAhead(ctx context.Context) error {
	previous := time.Duration(math.MaxInt64)
	for range maxAheadRuns {
		began := time.Now()
		err := m.runJob(ctx, m.Limit, false)
		took := time.Since(began)
		if err != nil || m.live == nil || took < quickRun || took > previous-previous/10 {
			return err
		}
		previous = took
	}
	return nil
}

// Replicate is the last run, while the guest stands still. A paused VM does not wait for the bandwidth limit.
func (m *Move) Replicate(ctx context.Context) error {
	if m.live != nil {
		return m.runJob(ctx, 0, true)
	}
	return m.runJob(ctx, m.Limit, false)
}

// runJob runs the replication job, if the guest moves by one, at a limit in bytes per second.
func (m *Move) runJob(ctx context.Context, limit int64, inPlace bool) (err error) {
	if m.replication == nil {
		return nil
	}
	run := *m.replication
	run.Rate = rateOf(limit)
	if m.copied, err = ctx.Value(replicatorKey{}).(Replicator)(ctx, m.Job, run, inPlace); err != nil {
		return err
	}
	copies := map[string]string{}
	for _, d := range m.copied.Disks {
		copies[d.Source] = d.Volume
	}
	for i, c := range m.Cargo {
		switch before, now := m.moved[c.Volume], copies[c.Volume]; {
		case !c.Replicated:
		case before != "" && now != before, c.Snapshots && !m.hasSnapshots(c.Volume):
			return errors.New("the copy of '" + c.Volume + "' was replaced during the migration")
		case now == "":
			m.Cargo[i].Replicated = false
		default:
			m.moved[c.Volume] = now
		}
	}
	return nil
}

// noteDeparture records what the guest's old volumes become once it is handed over: the copy for the
// job in the other direction. A node with an older release would not keep the record true, so it is removed.
func (m *Move) noteDeparture(ctx context.Context, keepsRecords bool) error {
	if !keepsRecords {
		return replica.Forget(m.Tree, m.VMID)
	}
	if err := m.noteJobSource(ctx); err != nil {
		return err
	}
	left := m.leftBehind()
	_, err := replica.Update(ctx, m.Tree, m.VMID, func(r *replica.Record) error {
		if r.Node != m.Node {
			return replica.ErrUnchanged
		}
		r.Departure = &replica.Departure{To: m.Target, Left: left}
		return nil
	})
	return err
}

// noteJobSource writes this node into a job to the target that names no source. Unless the job has made a
// copy, nothing else would tell where it leads once the guest is on its target.
func (m *Move) noteJobSource(ctx context.Context) error {
	jobs, err := replica.ReadJobs(view.Dir(m.Tree))
	j, found := replica.To(jobs.Of(m.VMID, m.Node, replica.Record{}), m.Target)
	if err != nil || !found || j.Source != "" || m.replication != nil {
		return err
	}
	return replica.EditJobs(ctx, m.Tree, func(file *section.Document) error {
		if _, there := file.Section(j.ID); !there {
			return nil
		}
		return file.Set(j.ID, "source", m.Node)
	})
}

// leftBehind describes the replicated volumes of this node as a copy. It is incomplete if one of them
// has snapshots that the copy lacked, and so is deleted.
func (m *Move) leftBehind() replica.Copy {
	if m.replication == nil {
		return replica.Copy{}
	}
	left := replica.Copy{Job: m.replication.ID, Time: time.Now().Unix(), State: m.copied.State, Omitted: m.copied.Omitted, Disks: map[string]replica.Disk{}}
	for key, d := range m.copied.Disks {
		if !slices.ContainsFunc(m.Cargo, func(c Cargo) bool { return c.Volume == d.Source && c.Snapshots && !c.Replicated }) {
			left.Disks[key] = replica.Disk{Volume: d.Source, Source: m.moved[d.Source], Line: m.Config.Main.Get(key), Size: d.Size, Snapshots: d.Snapshots}
		}
	}
	left.Home = replica.HomeOf(left.Disks)
	// After a live migration, a volume that came as snapshot streams is newer than its last snapshot.
	ahead := m.live != nil && slices.ContainsFunc(m.Cargo, func(c Cargo) bool { return m.hasSnapshots(c.Volume) })
	if ahead || len(left.Disks) < len(m.copied.Disks) {
		left.Unfinished = map[string]string{}
		for key, d := range left.Disks {
			left.Unfinished[key] = d.Volume
		}
		left.Time, left.State, left.Disks = 0, "", nil
	}
	return left
}

// handOverCopies records that the guest's live volumes are on the node that it has moved to, and
// attaches the drives that a takeover has left there. It has to happen before the guest is unlocked there.
func (j transfer) handOverCopies(ctx context.Context, from, to string, c *guest.Config) error {
	r, err := replica.Read(view.Dir(j.Tree), j.VMID)
	if stranded := r.Stranded(to); len(stranded) > 0 && r.Node == from && r.Departure != nil {
		j.Log.Printf("attaching again what the takeover has left on node '%s': %s", to, strings.Join(slices.Sorted(maps.Keys(stranded)), ", "))
		err = j.on(to).Edit(ctx, j.VMID, func(now *guest.Config) error {
			c = now
			return r.Reattach(now, to)
		})
	}
	if err != nil {
		return err
	}
	return replica.HandOver(ctx, j.Tree, j.VMID, from, to, Volumes(c))
}

// cancelDeparture takes noteDeparture back.
func (j transfer) cancelDeparture(ctx context.Context) error {
	_, err := replica.Update(ctx, j.Tree, j.VMID, func(r *replica.Record) error {
		if r.Departure == nil {
			return replica.ErrUnchanged
		}
		r.Departure = nil
		return nil
	})
	return err
}

// rateOf turns bytes per second into the rate of a job.
func rateOf(limit int64) string {
	if limit == 0 {
		return ""
	}
	return strconv.FormatFloat(float64(limit)/1e6, 'f', -1, 64)
}
