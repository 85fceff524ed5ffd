package replica

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/copyage"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// File has the jobs, relative to the tree.
const File = "replication.cfg"

// A Job is a section of replication.cfg.
type Job struct {
	ID       string
	VMID     uint32
	Source   string // node
	Target   string // node
	Schedule string // "" is every 15 minutes
	Rate     string // MB/s, "" for no limit
	Storage  string // of the copies; "" for the storage that each volume has
	MaxAge   int64  // seconds; 0 if the job states none
	Sync     bool   // the mode is sync
	Keep     int    // how many older states the copy keeps
	Verify   int64  // seconds between two comparisons of the whole copy; 0 for never
	NoFreeze bool   // the guest's file systems are not frozen for a run
	Disabled bool
	Remove   string // local or full: the job is to be removed
}

// Jobs are the content of replication.cfg.
type Jobs struct {
	All      []Job             // in the order of the file
	Problems map[string]string // why a section is not run, by its ID
}

// ReadJobs returns the jobs. The caller must not change them.
func ReadJobs(v *view.View) (Jobs, error) { return view.Parsed(v, File, parseJobs) }

// defaultVerifyDays is the verify-days of a job without mode sync.
const defaultVerifyDays = 7

// mostStates is the highest value of keep. It stands in for an unknown one, so that no state is pruned too early.
const mostStates = 100

// removalOf returns a job's remove_job. A section with an unknown part or value leaves its copy behind.
func removalOf(s section.Parsed) string {
	removal := strings.Join(s.Values["remove_job"], "")
	if removal != "" && s.Unknown != "" {
		return "local"
	}
	return removal
}

func parseJobs(text string) (jobs Jobs) {
	c := section.Parse(definitions.Replication, File, text, true)
	slices.SortFunc(c.Sections, func(a, b section.Parsed) int { return a.Order - b.Order })
	first := map[string]string{}
	jobs.Problems = map[string]string{}
	for _, s := range c.Sections {
		get := func(key string) string { return strings.Join(s.Values[key], "") }
		guest, _, _ := strings.Cut(s.ID, "-")
		vmid, ok := layout.ParseVMID(guest)
		minutes, _ := strconv.ParseInt(get("max-age"), 10, 64) // the definition has checked it
		keep, _ := strconv.Atoi(get("keep"))
		if s.Skipped["keep"] != "" {
			keep = mostStates
		}
		j := Job{ID: s.ID, Keep: keep, VMID: vmid, Source: get("source"), Target: get("target"), Schedule: get("schedule"), Rate: get("rate"),
			Storage: get("target-storage"), MaxAge: minutes * 60, Sync: get("mode") == "sync", Disabled: schema.IsTrue(get("disable"), false), Remove: removalOf(s)}
		j.NoFreeze = schema.IsTrue(get("skip-freeze-fs"), false)
		days, err := strconv.ParseInt(get("verify-days"), 10, 64)
		if err != nil && !j.Sync { // a comparison suspends the mirror
			days = defaultVerifyDays
		}
		j.Verify = days * 24 * 60 * 60
		switch pair := guest + " " + j.Target; {
		case !s.IsUsable() || !ok || s.Type != "local":
			jobs.Problems[s.ID] = fmt.Sprintf("job %s is not run: its section is invalid or lacks a target", s.ID)
		case first[pair] != "":
			jobs.Problems[s.ID] = fmt.Sprintf("job %s is not run: job %s already replicates guest %s to node %s", s.ID, first[pair], guest, j.Target)
		case j.Sync && first[guest] != "":
			jobs.Problems[s.ID] = fmt.Sprintf("job %s is not run: guest %s can have only one job with mode sync, and has job %s", s.ID, guest, first[guest])
		default:
			if first[pair], jobs.All = s.ID, append(jobs.All, j); j.Sync {
				first[guest] = s.ID
			}
		}
	}
	return jobs
}

// EditJobs changes the file of the jobs.
func EditJobs(ctx context.Context, tree pvefs.Tree, change func(*section.Document) error) error {
	return tree.Edit(ctx, File, func(text string) (string, error) {
		file := section.ParseDocument(text, definitions.Replication.Bare)
		err := change(file)
		return file.String(), err
	})
}

// Of returns the jobs of a guest whose live volumes are on a node, each in its present direction.
func (jobs Jobs) Of(vmid uint32, node string, r Record) (own []Job) {
	for _, j := range jobs.All {
		if j.VMID == vmid {
			own = append(own, j.turned(node, r, func(other string) bool { return jobs.leadTo(vmid, other) }))
		}
	}
	return own
}

// leadTo reports whether the file has a job of a guest with a target.
func (jobs Jobs) leadTo(vmid uint32, node string) bool {
	return slices.ContainsFunc(jobs.All, func(j Job) bool { return j.VMID == vmid && j.Target == node })
}

// turned returns a job with node as its source. If that was its target, it now leads back to the
// node that the guest came from. If another job leads there, it takes a copy that has no job.
func (j Job) turned(node string, r Record, hasJob func(node string) bool) Job {
	if j.Target != node {
		if j.Source != "" {
			j.Source = node
		}
		return j
	}
	others := slices.Sorted(maps.Keys(r.Copies))
	back := j.Source
	for _, other := range others {
		if other != node && r.Copies[other].Job == j.ID {
			back = other
		}
	}
	if back != node && hasJob(back) {
		back = ""
		if i := slices.IndexFunc(others, func(other string) bool { return !hasJob(other) }); i >= 0 {
			back = others[i]
		}
	}
	if back == "" {
		return j
	}
	if j.Source, j.Target = node, back; j.Storage != "" && back != node {
		j.Storage = cmp.Or(r.Copies[back].firstStorage(), j.Storage)
	}
	return j
}

// To returns the job that replicates to a node, unless it is being removed.
func To(jobs []Job, node string) (Job, bool) {
	i := slices.IndexFunc(jobs, func(j Job) bool { return j.Target == node && j.Remove == "" })
	if i < 0 {
		return Job{}, false
	}
	return jobs[i], true
}

// WhyUnusable says why HA may not recover a guest to a node after the guest's own node has failed at
// a time; it is "" if HA may. kind and jobs are the guest's.
func WhyUnusable(v *view.View, r Record, kind layout.Kind, jobs []Job, node string, failed int64) string {
	c := r.Copies[node]
	j, scheduled := To(jobs, node)
	switch {
	case !c.IsComplete():
		return "it has no complete copy of the guest's local volumes"
	case c.Fault() != "":
		return "its copy cannot be used: " + c.Fault()
	case !scheduled:
		return "no replication job keeps its copy up to date"
	case c.InSync:
	case kind == layout.QEMU && j.MaxAge == 0 && slices.ContainsFunc(jobs, func(j Job) bool { return j.Sync && j.Remove == "" }):
		return fmt.Sprintf("its copy of %s is not in sync, and job %s has no max-age that allows a loss", FormatTime(c.Time), j.ID)
	case j.MaxAge > 0 && failed-c.Time > j.MaxAge:
		return fmt.Sprintf("its copy of %s is older than the max-age of job %s", FormatTime(c.Time), j.ID)
	case j.MaxAge == 0 && j.hasNeglected(v, c, failed):
		return fmt.Sprintf("its copy is of %s, and job %s has been disabled or failing for over a day "+
			"(after a failure, 'pvesr activate %d' on that node accepts the copy)", FormatTime(c.Time), j.ID, j.VMID)
	}
	return ""
}

// hasNeglected reports whether a copy was too old at a time for a job without max-age. One that was so
// before an upgrade stays usable.
func (j Job) hasNeglected(v *view.View, c Copy, at int64) bool {
	if !copyage.IsNeglected(j.Schedule, j.Disabled, time.Unix(c.Time, 0).In(host.Location()), time.Unix(at, 0)) {
		return false
	}
	list, err := v.Inherited()
	return err != nil || !list.Has(inherited.HAOldCopy, copyage.Object(j.VMID, c.Time))
}

// MaintainedCopy returns the volumes of a guest's copy on a node if a job or another cluster keeps
// that copy up to date, and the ID of that job.
func MaintainedCopy(v *view.View, vmid uint32, node string) (volumes []string, job string) {
	r, _ := Read(v, vmid) // only root can read it, and only root can change volumes
	c := r.Copies[node]
	if c.IsEmpty() {
		return nil, ""
	}
	jobs, _ := ReadJobs(v) // then no job runs either
	j, scheduled := To(jobs.Of(vmid, r.Node, r), node)
	if !scheduled && !r.IsStandby() {
		return nil, ""
	}
	return c.Volumes(), cmp.Or(j.ID, c.Job)
}

// A Pass says what is special about one of the runs of a migration.
type Pass struct {
	Prepares bool // the copy gets the guest's snapshots, and its older states are pinned
	InPlace  bool // the target has the copies of the running guest's volumes open, so they must not be replaced
}
