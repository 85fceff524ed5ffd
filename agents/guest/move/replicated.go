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
	"sync"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// A Replicator runs a replication job for the task that migrates its guest, and returns the copy.
type Replicator func(ctx context.Context, j job.Job, run replica.Job, pass replica.Pass) (replica.Copy, error)

type replicatorKey struct{}

// WithReplication lets the migrations of a context use the copies that replication jobs keep.
func WithReplication(ctx context.Context, r Replicator) context.Context {
	return context.WithValue(ctx, replicatorKey{}, r)
}

// findReplication notes the job that keeps a copy on the target, unless the migration names other storages.
func (j transfer) findReplication(ctx context.Context, p *Plan) error {
	v := view.Of(j.Tree)
	jobs, e1 := replica.ReadJobs(v)
	r, e2 := replica.Read(v, j.VMID)
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	if p.live == nil {
		if err := j.refuseLostVolumes(ctx, p.Config, p.Target, r.Copies[p.Target]); err != nil {
			return err
		}
	}
	p.mapping = j.Text("targetstorage")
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
// would take that copy for the volume, however old or incomplete it is. The loss of an unused volume is
// no ErrSourceLost, since the guest can run without it.
func (j transfer) refuseLostVolumes(ctx context.Context, config *guest.Config, target string, c replica.Copy) (unused error) {
	copied := c.Volumes()
	for _, d := range c.Disks {
		copied = append(copied, d.Source)
	}
	for _, u := range uses(config) {
		if !u.main || !slices.Contains(copied, u.Volume.Volume) {
			continue
		}
		_, err := j.Catalog.LookUp(ctx, u.Volume.Volume)
		switch {
		case err == nil:
		case u.Bus == "unused":
			unused = fmt.Errorf("can't migrate '%s': %w; if it is gone, delete the entry %s", u.Volume.Volume, err, u.Key)
		case c.IsComplete():
			return fmt.Errorf("%w: %s: %w; the copy on node '%s' is %s, and 'pvesr activate %d' on that node makes it live",
				replica.ErrSourceLost, u.Key, err, target, c.DescribeAge(), j.VMID)
		default:
			return fmt.Errorf("%w: %s: %w; the copy on node '%s' is incomplete", replica.ErrSourceLost, u.Key, err, target)
		}
	}
	return unused
}

// markReplicated finds the volumes that travel by a replication run. A running TPM brings its state itself.
func (p *Plan) markReplicated() {
	for _, u := range uses(p.Config) {
		for i, c := range p.Cargo {
			isCopied := p.replication != nil && u.main && c.Volume == u.Volume.Volume && schema.IsTrue(u.Options["replicate"], true)
			snapshotsFollow := !c.Snapshots || p.copied.DiskOf(c.Volume).CanGetSnapshots(p.Config)
			if isCopied && snapshotsFollow && !(c.State && c.Open) {
				p.Cargo[i].Replicated = true
			}
		}
	}
	if !slices.ContainsFunc(p.Cargo, func(c Cargo) bool { return c.Replicated }) {
		p.replication = nil
	}
}

// IsReplicated reports whether the guest moves by way of its copy.
func (p *Plan) IsReplicated() bool { return p.replication != nil }

// warnOfOlderStates names the older states that the migration is about to destroy.
func (m *Move) warnOfOlderStates() {
	r, err := replica.Read(view.Of(m.Tree), m.VMID)
	if err != nil {
		m.Log.Warnf("cannot tell whether older states of the guest's copies are deleted: %s", err)
	}
	if older := r.Copies[m.Target].Older; len(older) > 0 {
		m.Log.Warnf("the %d older states of the copy on node '%s' are deleted when the guest arrives there", len(older), m.Target)
	}
	for _, c := range m.Cargo {
		needsIt := func(p replica.PinnedState) bool {
			return p.Node == m.Node && slices.ContainsFunc(slices.Collect(maps.Values(p.Disks)), func(d replica.Disk) bool { return d.Volume == c.Volume && d.Base != "" })
		}
		if !c.Replicated && slices.ContainsFunc(r.Pinned, needsIt) {
			m.Log.Warnf("the older states on node '%s' are lost with its volume '%s'", m.Node, c.Volume)
		}
	}
}

// Limits of the runs of a live migration.
const (
	smallRemainder = 4 << 20 // bytes that the last run may have to send while the guest is paused
	maxAheadRuns   = 10
	remainderPoll  = 100 * time.Millisecond
)

// replicateAhead brings the copy on the target up to date, with the guest's snapshots, if the guest moves by it.
func (m *Move) replicateAhead(ctx context.Context) error {
	defer m.warnOfOlderStates()
	lacksSnapshots := func(c Cargo) bool {
		return c.Replicated && c.Snapshots && !m.copied.DiskOf(c.Volume).HasSnapshots(m.Config)
	}
	err := m.runJob(ctx, m.Limit, replica.Pass{Prepares: true})
	if err == nil && slices.ContainsFunc(m.Cargo, lacksSnapshots) { // a volume that the first run has created takes none
		err = m.runJob(ctx, m.Limit, replica.Pass{Prepares: true})
	}
	if err != nil {
		return err
	}
	for i, c := range m.Cargo {
		switch {
		case !lacksSnapshots(c):
		case c.Open:
			return fmt.Errorf("the copy of '%s' on node '%s' cannot take its snapshots; delete them, or migrate the guest while it is stopped", c.Volume, m.Target)
		default:
			m.Cargo[i].Replicated = false
			delete(m.moved, c.Volume)
		}
	}
	_, err = m.converge(ctx, m.Limit, replica.Pass{})
	return err
}

// remainder returns how many bytes a running guest has written since the last run.
func (m *Move) remainder(ctx context.Context) (int64, error) {
	if m.live == nil || m.replication == nil {
		return 0, nil
	}
	return m.live.Written(ctx, m.Job, m.copied.State)
}

// converge repeats the run until little is left or the runs make no more progress, and returns the remainder.
func (m *Move) converge(ctx context.Context, limit int64, pass replica.Pass) (int64, error) {
	least, setbacks := int64(math.MaxInt64), 0
	for runs := 0; ; runs++ {
		left, err := m.remainder(ctx)
		if left > least-least/10 {
			setbacks++
		}
		if least = min(least, left); err != nil || left <= smallRemainder || setbacks > 2 || runs == maxAheadRuns {
			return left, err
		}
		if err := m.runJob(ctx, limit, pass); err != nil {
			return left, err
		}
	}
}

// KeepReplicating keeps the copy close to a running guest while its memory is sent, so that the last run is
// short. Until stop is called, it runs the job whenever more than smallRemainder is unsent. These runs ignore
// the bandwidth limit, because any backlog would have to be sent while the guest is paused.
func (m *Move) KeepReplicating(ctx context.Context) (stop func(), err error) {
	left, err := m.converge(ctx, 0, replica.Pass{InPlace: true})
	if err != nil || m.replication == nil {
		return func() {}, err
	}
	if left > smallRemainder {
		m.Log.Printf("the guest writes %s during one run, so its pause will last about as long as two runs", render.Bytes(float64(left), 1))
	}
	polling, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for wait.Sleep(polling, remainderPoll) == nil {
			left, err := m.remainder(ctx)
			if err == nil && left > smallRemainder && polling.Err() == nil {
				err = m.runJob(ctx, 0, replica.Pass{InPlace: true})
			}
			if err != nil {
				m.Log.Printf("%s", err) // the last run decides
				return
			}
		}
	})
	return func() { end(); running.Wait() }, nil
}

// Replicate is the last run, while the guest stands still. A paused VM does not wait for the bandwidth limit.
func (m *Move) Replicate(ctx context.Context) error {
	if m.live != nil {
		return m.runJob(ctx, 0, replica.Pass{InPlace: true})
	}
	return m.runJob(ctx, m.Limit, replica.Pass{})
}

// runJob runs the replication job, if the guest moves by one, at a limit in bytes per second.
func (m *Move) runJob(ctx context.Context, limit int64, pass replica.Pass) error {
	if m.replication == nil {
		return nil
	}
	run := *m.replication
	run.Rate = rateOf(limit)
	copied, err := ctx.Value(replicatorKey{}).(Replicator)(ctx, m.Job, run, pass)
	if err != nil {
		return err
	}
	m.copied = copied
	for i, c := range m.Cargo {
		d := copied.DiskOf(c.Volume)
		isReplaced := m.moved[c.Volume] != "" && d.Volume != m.moved[c.Volume] || c.Snapshots && !d.HasSnapshots(m.Config)
		switch {
		case !c.Replicated:
		case isReplaced && !pass.Prepares:
			return errors.New("the copy of '" + c.Volume + "' was replaced during the migration")
		case d.Volume == "":
			m.Cargo[i].Replicated = false
		default:
			m.moved[c.Volume] = d.Volume
		}
	}
	return nil
}

// noteDeparture records what the guest's old volumes become once it is handed over: the copy for the
// job in the other direction.
func (m *Move) noteDeparture(ctx context.Context) error {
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
	jobs, err := replica.ReadJobs(view.Of(m.Tree))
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
			left.Disks[key] = replica.Disk{Volume: d.Source, Source: m.moved[d.Source], Line: m.Config.Main.Get(key), Size: d.Size,
				Snapshots: d.Snapshots, Carried: d.Carried, TakesSnapshots: d.TakesSnapshots}
		}
	}
	left.Home = replica.HomeOf(left.Disks)
	// After a live migration, a volume that came as snapshot streams is newer than its last snapshot.
	ahead := m.live != nil && slices.ContainsFunc(m.Cargo, func(c Cargo) bool { return m.copied.DiskOf(c.Volume).IsStreamed() })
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
	r, err := replica.Read(view.Of(j.Tree), j.VMID)
	if stranded := r.Stranded(to); len(stranded) > 0 && r.Node == from && r.Departure != nil {
		j.Log.Printf("attaching again what the takeover has left on node '%s': %s", to, strings.Join(slices.Sorted(maps.Keys(stranded)), ", "))
		err = j.on(to).Edit(ctx, j.VMID, func(now *guest.Config) error {
			c = now
			return conf.ReattachStranded(now, r, to)
		})
	}
	if err != nil {
		return err
	}
	return replica.HandOver(ctx, j.Tree, j.VMID, from, to, Volumes(c))
}

// rateOf turns bytes per second into the rate of a job.
func rateOf(limit int64) string {
	if limit == 0 {
		return ""
	}
	return strconv.FormatFloat(float64(limit)/1e6, 'f', -1, 64)
}
