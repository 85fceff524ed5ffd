// Package jobs runs the jobs of jobs.cfg on schedule, handles missed runs and records the last ones.
//
// Each node runs its own part of every job. The domain of the job's type turns it into a task.
package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/calendar"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/login"
	"etcpve/cfs/layout/pvefs"
)

// File has the jobs, relative to the cluster file system.
const File = "jobs.cfg"

// DefaultDir is where a node keeps its notes of jobs.
const DefaultDir = "/var/lib/pve-manager/jobs"

// A Job is a section of the file.
type Job struct {
	Type, ID string
	Values   map[string][]string

	// IsInOtherFile says that the job comes from Kind.OtherFile. Its ID does not tell.
	IsInOtherFile bool

	// Blocked are the nodes on which the job cannot run, by Kind.Problems. It is set for Kind.Remarks.
	Blocked []string

	// BadKey names a key of the section that is unknown or has an unknown part or value, if there is one.
	BadKey  string
	Stopped bool // by an unknown value

	// IsExtraRun says that somebody has asked for this run with RequestRun. It is set for Kind.Request.
	IsExtraRun bool

	// Offline are the nodes that cannot do their Kind.Part of this run, and will not repeat it. It is set for
	// Kind.Request, on the one node that reports them.
	Offline []string

	requested int64 // the time of the last extra run that was asked for
}

// Get returns a setting, "" if it is not set.
func (j Job) Get(key string) string {
	if values := j.Values[key]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// KeepAll is the retention of a job or storage with a bad key, which may have been meant to keep more.
const KeepAll = "keep-all=1"

// Retention returns the setting of a key such as prune-backups, or KeepAll for a job with a BadKey.
func (j Job) Retention(key string) string {
	if j.BadKey != "" {
		return KeepAll
	}
	return j.Get(key)
}

// Enabled reports whether a job is to be done at all.
func (j Job) Enabled() bool { return schema.IsTrue(j.Get("enabled"), true) }

func (j Job) repeatsMissed() bool { return schema.IsTrue(j.Get("repeat-missed"), false) }

// name tells jobs of all types apart.
func (j Job) name() string { return j.Type + "-" + j.ID }

// A Kind is what a domain knows of its type of jobs.
type Kind struct {
	// Request is the task by which this node does its part of a job now; nil if it has none.
	Request func(Job) (*task.Request, error)

	// Part names the work of a job that no other node does for a node, such as "guests 100 101", or
	// returns "". A run fails if that node is offline. Part may be nil.
	Part func(j Job, node string) string

	// Shared jobs are done by one node for all, which are told of it.
	Shared bool

	// Deletes says that a misspelt key could make a job delete more than was meant. Such a job does not run.
	Deletes bool

	// Prunes names what a job makes and then prunes by its Retention, such as "backups". It may be "".
	Prunes string

	// Remarks are what is to be said of all jobs of the type. It may be nil.
	Remarks func([]Job) ([]reconcile.Line, error)

	// Local are remarks that only this node can make. It may be nil.
	Local func() []reconcile.Line

	// Problems returns why enabled jobs would fail on this node if they ran now, by their IDs. It may be nil.
	Problems func([]Job) map[string]error

	// Details adds to the status of a job's task that has failed. It may be nil.
	Details func(task.File) string

	// OtherFile is a second file with jobs of the type, "" for none. ParseOther returns its jobs,
	// and an error for each line that is none.
	OtherFile  string
	ParseOther func(text string) ([]Job, []error)

	// Watched are further files of the tree that Problems depends on.
	Watched []string
}

// Options say where an agent works. All are required.
type Options struct {
	Tree  pvefs.Tree
	Node  string
	Dir   string // for the notes of jobs
	Logs  string // of this node's tasks
	Kinds map[string]Kind
	Log   *slog.Logger
}

// An Agent begins the jobs of a node.
type Agent struct {
	Options
	loop  func() *reconcile.Loop
	began time.Time
	now   func() time.Time
}

// New prepares an agent. Times before now were missed.
func New(o Options) *Agent {
	a := &Agent{Options: o, began: time.Now(), now: time.Now}
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		return reconcile.NewLoop(a, reconcile.Options{Name: "jobs", Tree: a.Tree, Node: a.Node, Log: a.Log, Keys: reconcile.OneKey(File)})
	})
	return a
}

// Wanted is what the file says.
type Wanted struct {
	Content  []byte
	Jobs     []Job
	Warnings []string
	IsStale  bool               // the node has no quorum, so its files may be out of date
	Others   []reconcile.Report // the content of each Kind.OtherFile, and the errors in it
}

// Seen is what is known of the jobs.
type Seen struct {
	Now   time.Time
	Notes map[string]Note
	Ended map[string]Note // the notes to which the results of runs have to be added, with those results
}

// A Step is one kind of action.
type Step string

// The steps.
const (
	Follow Step = "follow the schedule of" // from now on
	Run    Step = "run"
	Miss   Step = "note a missed run of"
	Record Step = "record the result of"
	Forget Step = "forget"
)

// An Action is one step for one job.
type Action struct {
	Step Step
	Job  Job

	note Note // to save, for Record; the job's present one for Follow and Miss
}

// String is the action as it is printed and logged.
func (a Action) String() string { return string(a.Step) + " " + a.Job.Type + " job " + a.Job.ID }

// Describe leaves the effects of a run to the job's task.
func (a Action) Describe() reconcile.Step {
	step := reconcile.Step{Object: a.Job.Type + " job " + a.Job.ID}
	switch a.Step {
	case Follow:
		step.Verb, step.Reason = "schedule", "the job is new or its schedule has changed"
	case Run:
		step.Verb, step.Reason = "run", "the job is due"
	case Miss:
		step.Verb, step.Reason = "record", "the job was due while this node's agent did not run"
	case Record:
		step.Verb, step.Reason = "record", "its task has ended"
	case Forget:
		step.Verb, step.Reason = "forget", "the job was removed"
	}
	return step
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// Run works until ctx ends. What it has begun goes on.
func (a *Agent) Run(ctx context.Context) error { return a.Loop().Run(ctx) }

// Desired reads the file.
func (a *Agent) Desired(v *view.View, _ string) (Wanted, error) {
	text, err := v.Text(File)
	c := section.Parse(definitions.Jobs, File, text, true)
	w := Wanted{Content: []byte(text), Warnings: c.Warnings, IsStale: isStale(v)}
	for _, s := range c.Sections {
		_, known := a.Kinds[s.Type]
		switch {
		case s.Broken:
			w.Warnings = append(w.Warnings, "job "+s.ID+" is not run: a required option, such as schedule, is missing or invalid")
		case known:
			j := Job{Type: s.Type, ID: s.ID, Values: s.Values, BadKey: s.Unknown, Stopped: s.Stopped}
			if i := slices.IndexFunc(c.Rejected, func(r section.Rejection) bool { return r.Section == s.ID }); i >= 0 && !s.Stopped {
				j.BadKey = fmt.Sprintf("%s: the key '%s' is unknown or has an invalid value", c.Rejected[i].Context, c.Rejected[i].Key)
			}
			if made := a.Kinds[s.Type].Prunes; made != "" && j.BadKey != "" && j.Enabled() {
				w.Warnings = append(w.Warnings, fmt.Sprintf("job %s makes %s, but prunes none: %s", j.ID, made, j.BadKey))
			}
			w.Jobs = append(w.Jobs, j)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.Kinds)) {
		err = errors.Join(err, readOther(v, a.Kinds[name], &w))
		for _, path := range a.Kinds[name].Watched {
			_, e := v.Exists(path) // so that the loop watches it
			err = errors.Join(err, e)
		}
	}
	for i, j := range w.Jobs {
		requested, e := readRequest(v, j)
		w.Jobs[i].requested, err = requested, errors.Join(err, e)
	}
	return w, err
}

// readOther adds the jobs of a kind's second file.
func readOther(v *view.View, kind Kind, w *Wanted) error {
	if kind.OtherFile == "" {
		return nil
	}
	text, err := v.Read(kind.OtherFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	jobs, problems := kind.ParseOther(string(text))
	other := reconcile.Report{Path: kind.OtherFile, Content: text}
	for _, j := range jobs {
		other.Lines = append(other.Lines, reconcile.Line{Key: "job " + j.ID, Value: j.Get("schedule")})
	}
	for _, problem := range problems {
		other.Errors = append(other.Errors, problem.Error())
	}
	w.Jobs, w.Others, w.Warnings = append(w.Jobs, jobs...), append(w.Others, other), append(w.Warnings, other.Errors...)
	return nil
}

// Observe reads the notes, and how the runs have ended that they name.
func (a *Agent) Observe(_ context.Context, _ string, w Wanted) (Seen, error) {
	notes, err := readNotes(a.Dir)
	s := Seen{Now: a.now(), Notes: notes, Ended: map[string]Note{}}
	for name, n := range notes {
		if n, hasEnded := a.withResults(n); hasEnded {
			s.Ended[name] = n
		}
	}
	for _, j := range w.Jobs {
		if _, hasEnded := s.Ended[j.name()]; hasEnded {
			continue
		}
		if n, hasCaughtUp := a.withoutCaughtUp(j, notes[j.name()]); hasCaughtUp {
			s.Ended[j.name()] = n
		}
	}
	return s, err
}

// Plan runs what is due, once however many times were missed.
func (a *Agent) Plan(w Wanted, s Seen) (plan []Action) {
	there := map[string]bool{}
	for _, j := range w.Jobs {
		there[j.name()] = true
		n, known := s.Notes[j.name()]
		next, ok := a.next(j, n)
		withResults, ended := s.Ended[j.name()]
		_, hasMissed := a.missedRun(j, n)
		switch {
		case !known || !n.of(j):
			plan = append(plan, Action{Step: Follow, Job: j, note: n})
		case ok && !next.After(s.Now):
			j.IsExtraRun = a.isRequested(j, n)
			plan = append(plan, Action{Step: Run, Job: j})
		case ended:
			plan = append(plan, Action{Step: Record, Job: j, note: withResults})
		case hasMissed && !w.IsStale:
			plan = append(plan, Action{Step: Miss, Job: j, note: n})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Notes)) {
		if n := s.Notes[name]; !there[name] {
			plan = append(plan, Action{Step: Forget, Job: Job{Type: n.Type, ID: n.ID}})
		}
	}
	return plan
}

// isHeldBack reports whether a job does not run because of its BadKey.
func (a *Agent) isHeldBack(j Job) bool {
	mayDeleteMore := j.BadKey != "" && a.Kinds[j.Type].Deletes
	return j.Stopped || mayDeleteMore
}

// next is when a job is due. What was missed while the agent did not run counts only for
// jobs that ask for it.
func (a *Agent) next(j Job, n Note) (time.Time, bool) {
	if a.isRequested(j, n) {
		return time.Unix(j.requested, 0), true
	}
	event, err := calendar.Parse(j.Get("schedule"))
	if err != nil || !j.Enabled() || a.isHeldBack(j) {
		return time.Time{}, false
	}
	last := time.Unix(n.Time, 0)
	if last.Before(a.began) && !j.repeatsMissed() {
		last = a.began
	}
	return event.Next(last.In(host.Location()))
}

// Apply carries out one step.
func (a *Agent) Apply(ctx context.Context, _ string, action Action) error {
	j := action.Job
	switch action.Step {
	case Forget:
		err := errors.Join(forget(a.Dir, j), pvefs.IgnoreMissing(a.Tree.Remove(requestPath(j))))
		if a.Kinds[j.Type].Shared {
			err = errors.Join(err, a.unshare(j))
		}
		return err
	case Record:
		return action.note.save(a.Dir)
	case Miss:
		return a.withMissedRun(j, action.note).save(a.Dir)
	case Follow:
		note := noteOf(j, a.now())
		note.Request = action.note.Request
		return note.save(a.Dir)
	}
	if err := a.start(ctx, j); err != nil {
		return fmt.Errorf("job %s: %w", j.ID, err)
	}
	return nil
}

// start starts this node's part of a job. A job counts as run before it is: after a crash, one too
// few is better than the same again and again.
func (a *Agent) start(ctx context.Context, j Job) error {
	kind := a.Kinds[j.Type]
	notes, err := readNotes(a.Dir)
	if err != nil {
		return err
	}
	before, note := notes[j.name()], noteOf(j, a.now())
	if note.Request = before.Request; j.IsExtraRun {
		note.Request = j.requested
		ctx = login.With(ctx, requester(a.Tree, j))
	}
	if a.isHeldBack(j) { // only a request gets here, and somebody waits for its result
		note.Result = &Result{Status: j.BadKey, Failed: true}
		return note.save(a.Dir)
	}
	note.Skipped = a.skippedParts(j)
	j.Offline = lostNodes(j, note.Skipped)
	if err := note.save(a.Dir); err != nil {
		return err
	}
	request, err := kind.Request(j)
	switch {
	case err != nil:
		note.Result = &Result{Status: err.Error(), Failed: true}
		return errors.Join(err, note.save(a.Dir))
	case request == nil && isStale(view.Of(a.Tree)): // the others may have a quorum, and run it
		note.Skipped = nil
		return note.save(a.Dir)
	case request == nil:
		return nil
	}
	note.UPID, err = task.Asking{Tree: a.Tree, Node: a.Node}.Hand(ctx, *request)
	if err != nil { // without quorum, nobody could be asked: it stays due
		return errors.Join(err, before.save(a.Dir))
	}
	previous, _ := a.withResults(before)
	if err = note.after(previous).save(a.Dir); kind.Shared {
		err = errors.Join(err, a.share(j, note.UPID))
	}
	return err
}

// Report says when each job is due, and what its last run was on each node.
func (a *Agent) Report(_ string, w Wanted, s Seen, failure error) reconcile.Report {
	r := reconcile.Report{Path: File, Content: w.Content, PerNode: true, Others: w.Others}
	line := func(key, value string) { r.Lines = append(r.Lines, reconcile.Line{Key: key, Value: value}) }
	lookAgain := func(wait time.Duration) { r.Again = min(cmp.Or(r.Again, wait), wait) }
	nodeLines := a.localLines(w, s, failure)
	blocked := a.blockedNodes(nodeLines)
	for _, f := range Failures(nodeLines) {
		r.Errors = append(r.Errors, f.Describe(f.JobID))
	}
	byType := map[string][]Job{}
	for _, j := range w.Jobs {
		j.Blocked = blocked[j.ID]
		byType[j.Type] = append(byType[j.Type], j)
		n := s.Notes[j.name()]
		if n.isRunning() {
			lookAgain(resultPoll)
		}
		if len(n.Skipped) > 0 && j.repeatsMissed() {
			lookAgain(catchUpPoll)
		}
		next, ok := a.next(j, n)
		if !ok {
			line("next "+j.ID, "never")
			continue
		}
		line("next "+j.ID, next.Format(time.RFC3339))
		lookAgain(max(next.Sub(s.Now), time.Millisecond))
	}
	for _, kind := range slices.Sorted(maps.Keys(a.Kinds)) {
		if remarks := a.Kinds[kind].Remarks; remarks != nil {
			lines, err := remarks(byType[kind])
			if err != nil {
				line("warning", err.Error())
			}
			r.Lines = append(r.Lines, lines...)
		}
	}
	r.Lines = append(r.Lines, nodeLines...)
	for _, warning := range w.Warnings {
		line("warning", warning)
	}
	return r
}
