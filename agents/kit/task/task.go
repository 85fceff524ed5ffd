// Package task runs one-shot work that was asked for by a file.
//
// A request is a file in nodes/NODE/tasks with lines "key: value": type, id,
// user, and parameters. The agent of that node claims it by renaming it to its
// UPID, runs the handler of its type, keeps the log, and appends "status" and
// "endtime" to the file. Any node can ask any node. A request without
// the key "request" is an operator's: it stays under its name, a copy of it is claimed, and
// saving it twice starts one task. cfs/format/tasks has the keys of each type.
//
// A line "stop: 1" in the file of a running task ends it, as does "time-limit:
// SECONDS" when they are over, or the removal of the file.
//
// It owns that directory's files after they were claimed, the log of each task
// and the index of logs. It knows no type of task by itself and never runs a
// task twice: one whose agent died is cleaned up after, and then recorded as
// interrupted. Long tasks run in processes of their own; see Workers.
package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// keepEnded is how long the file of a finished task stays, so that whoever
// asked can read how it ended. The log stays longer.
const keepEnded = 15 * time.Minute

// maxTasks is how many tasks a node works on at the same time. Most of them
// wait for guests and disks.
const maxTasks = 1024

// DefaultUser is who asked, where a request does not say.
const DefaultUser = "root@pam"

// A Handler does the work of one type of task. What it writes to log is the
// task's log, its error the task's end.
type Handler func(ctx context.Context, r Request, log *Log) error

// Register adds handlers to a table. It panics at a type that has one already, which is a mistake in
// the wiring: one of the two would never be called.
func Register(table, more map[string]Handler) {
	for kind, do := range more {
		if table[kind] != nil {
			panic("task: two handlers of type " + kind)
		}
		table[kind] = do
	}
}

// Options say where tasks are asked for and who does them. All but LogDir are required.
type Options struct {
	Tree     pvefs.Tree
	TaskTree pvefs.Tree // the waiting tree that the handlers use; by default, it waits for Tree
	Node     string
	LogDir   string // default upid.LogDir
	Handlers map[string]Handler

	// Repairs clean up after tasks whose agent died, or bring them to their end,
	// by type. One that fails is tried again. They may be called twice, and for a
	// task that had not done anything yet. See also Log.RepairOnFailure.
	Repairs map[string]Handler

	// ReleaseClaims runs instead of the repair of a task whose VMID another guest has got. It may be nil.
	ReleaseClaims Handler
	// Rights returns what a caller may do now. Without it, the privileges of a request are not checked again.
	Rights func(method.Caller) (method.Rights, error)

	Workers     Workers
	SilentAfter time.Duration // for how long a node may not answer; default a minute
	Log         *slog.Logger
}

// An Agent runs the tasks of one node.
type Agent struct {
	Options
	loop  func() *reconcile.Loop
	self  host.Process
	since int64 // when this agent was made
	last  atomic.Uint32
	usage usage

	stoppedAt atomic.Pointer[time.Time] // for a worker: since when its handler should have ended, while that still runs

	mu        sync.Mutex         // guards all below
	seen      map[string]bool    // tasks this process has begun
	delegated map[string]bool    // those of them that it has given to a worker
	ended     map[string]outcome // those of them whose end is not recorded yet

	listing sync.Mutex // orders this process's changes of the file of active tasks
}

// New prepares an agent.
func New(o Options) (*Agent, error) {
	if o.LogDir == "" {
		o.LogDir = upid.LogDir
	}
	o.TaskTree = cmp.Or(o.TaskTree, o.Tree.Waiting(context.Background(), pvefs.RestartTimeout))
	self, err := host.Proc.Find(os.Getpid())
	if err != nil {
		return nil, fmt.Errorf("task: %w", err)
	}
	a := &Agent{Options: o, self: self, since: time.Now().Unix(), seen: map[string]bool{}, delegated: map[string]bool{}, ended: map[string]outcome{}}
	a.loop = sync.OnceValue(a.newLoop)
	return a, nil
}

// Dir is where requests to a node go, relative to the tree.
func Dir(node string) string { return "nodes/" + node + "/tasks" }

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

func (a *Agent) newLoop() *reconcile.Loop {
	return reconcile.NewLoop(a, reconcile.Options{
		Name: "task", Tree: a.Tree, Node: a.Node, Log: a.Log, Parallel: maxTasks,
		Settle: time.Millisecond, // every verb waits for that twice
		Watches: []reconcile.Watch{{Dir: Dir(a.Node), Key: func(name string) (string, bool) {
			return name, !tasks.IsIgnored(name)
		}}},
	})
}

// Run works until ctx ends, which handlers see too.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var others sync.WaitGroup
	others.Go(func() { a.watchNodes(ctx) })
	defer others.Wait()
	defer cancel()
	return a.Loop().Run(ctx)
}

// A Step is a kind of action.
type Step string

// The life of a task.
const (
	Claim     Step = "claim"
	Begin     Step = "run"
	Record    Step = "record the end of"
	Interrupt Step = "record as interrupted"
	Restore   Step = "rewrite the result of"
	Limit     Step = "forward stop or time-limit to"
	Refuse    Step = "refuse"
	Remove    Step = "remove"
	Forget    Step = "discard a removed request"
)

// An Action is one step of one task.
type Action struct {
	Step   Step
	File   File
	Reason string
}

// String is the action as it is printed and logged.
func (a Action) String() string {
	text := string(a.Step) + " " + a.File.Request.Type + " " + a.File.Request.ID
	if a.Reason != "" {
		text += ": " + a.Reason
	}
	return strings.TrimSpace(text)
}

// State is what the node knows of a task.
type State struct {
	Begun   bool // by this process
	Ended   bool // and has come to its end
	Alive   bool // another process still has it: the agent that claimed it, or its worker
	Now     time.Time
	Written time.Time // when its file was last written

	delegated bool   // this process has given it to a worker
	naming    naming // of a named request
	stale     string // why the request must not run
	outcome   File   // from the index, if the task has ended and its file does not say so
	isResult  bool   // the task is the last one of a named request, and stays with it
	isRepeat  bool   // the request has become a task already
}

// Desired reads the file of a task.
func (a *Agent) Desired(v *view.View, key string) (File, error) {
	path := Dir(a.Node) + "/" + key
	text, err := v.Read(path)
	if errors.Is(err, os.ErrNotExist) {
		return File{}, nil
	}
	if err != nil {
		return File{}, fmt.Errorf("task %s: %w", key, err)
	}
	f := parseFile(key, string(text))
	f.unsaved = slices.Contains(v.Replaced(), path)
	return f, nil
}

// Track counts a task towards the limits of its user.
func (a *Agent) Track(key string, f File, _ State) {
	if f.Name != "" || a.present() {
		a.usage.update(key, f)
	}
}

// Observe tells whether this process has begun the task.
func (a *Agent) Observe(_ context.Context, key string, f File) (State, error) {
	a.mu.Lock()
	_, ended := a.ended[key]
	s := State{Begun: a.seen[key], Ended: ended, delegated: a.delegated[key], Now: time.Now(), Written: time.Now()}
	a.mu.Unlock()
	if info, err := a.Tree.Stat(a.path(key)); err == nil && !f.unsaved {
		s.Written = info.ModTime()
	}
	id, err := upid.Parse(key)
	if err != nil {
		if s.isRepeat, err = a.wasClaimed(f); s.isRepeat || err != nil {
			return s, err
		}
		if s.naming, err = a.observeNamed(key, f); err == nil && (s.naming.due || !f.isNamed()) {
			s.stale, err = a.whyStale(f, s)
		}
		return s, err
	}
	if !a.mine(id) {
		s.Alive = claimant(id) != a.self && isClaimantAlive(id) // this process may have had an earlier agent
	}
	if !s.Alive && f.IsUnfinished() { // in this order; see Work
		_, s.Alive = a.Workers.find(key)
	}
	if f.Name != "" && f.IsUnfinished() && !s.Ended {
		if s.outcome, err = a.recordedOutcome(id); err != nil {
			return s, fmt.Errorf("task %s: %w", key, err)
		}
	}
	s.isResult = s.Now.Sub(time.Unix(id.StartTime, 0)) >= keepEnded && a.isResult(key)
	return s, nil
}

// Plan decides the next step of a task.
func (a *Agent) Plan(f File, s State) []Action {
	switch {
	case f.Name == "" && s.naming.gone:
		return []Action{{Step: Forget}}
	case f.Name == "":
		return nil
	case s.isRepeat:
		return []Action{{Step: Remove, File: f, Reason: "this request has been claimed already"}}
	case f.isNamed():
		return a.planNamed(f, s)
	case !f.IsUnfinished():
		if s.Now.Sub(s.Written) >= keepEnded && !s.isResult {
			return []Action{{Step: Remove, File: f}}
		}
		return nil
	case f.UPID != (upid.UPID{}):
		return a.planClaimed(f, s)
	}
	return a.planRequest(f, s)
}

func (a *Agent) planRequest(f File, s State) []Action {
	if reason := cmp.Or(a.refusal(f), s.stale); reason != "" {
		return []Action{{Step: Refuse, File: f, Reason: reason}}
	}
	return []Action{{Step: Claim, File: f}}
}

func (a *Agent) planClaimed(f File, s State) []Action {
	switch {
	case s.outcome.Status != "": // an older copy of the file was put back: the task must not run or be repaired again
		f.Status, f.Ended = s.outcome.Status, s.outcome.Ended
		return []Action{{Step: Restore, File: f}}
	case a.mine(f.UPID) && !s.Begun:
		return []Action{{Step: Begin, File: f}}
	case s.Ended:
		return []Action{{Step: Record, File: f}}
	case !s.Alive && (s.delegated || !a.mine(f.UPID)):
		return []Action{{Step: Interrupt, File: f}}
	}
	return nil
}

// mine reports whether this agent has claimed a task. After a boot it may have
// the number and even the start of the one before it, but not its time.
func (a *Agent) mine(id upid.UPID) bool { return claimant(id) == a.self && id.StartTime >= a.since }

// Where Proxmox VE has the number of a process, a task has that of its agent in the low
// bits, and one of its own in those above: so tasks are told apart, the agent is found,
// and whoever ends that process by hand hits nobody, as no process has such a number.
const (
	pidBits = 22
	numbers = 1<<9 - 1 // of tasks, which begin anew then: the time differs
)

// claimant is the agent that has claimed a task.
func claimant(id upid.UPID) host.Process {
	return host.Process{PID: int(id.PID % (1 << pidBits)), Start: id.PStart}
}

func isClaimantAlive(id upid.UPID) bool { return host.StillRuns(claimant(id), id.StartTime) }

// number is that of the next task.
func (a *Agent) number() uint32 {
	return uint32(a.self.PID) + (1+a.last.Add(1)%numbers)<<pidBits
}

// refusal says why a request cannot become a task.
func (a *Agent) refusal(f File) string {
	r := f.Request
	switch {
	case r.Type == "":
		return "the request has no 'type' line"
	case a.Handlers[r.Type] == nil:
		return "type: " + tasks.UnknownType(r.Type)
	}
	if err := checkKeys(r.Type, f.text); err != nil {
		return err.Error()
	}
	if _, err := upid.Parse(a.identify(r, 0).String()); err != nil {
		return "the id or user contains characters that are not allowed in a task ID (UPID)"
	}
	return ""
}

func (a *Agent) identify(r Request, when int64) upid.UPID {
	return upid.UPID{
		Node: a.Node, PID: uint32(a.self.PID), PStart: a.self.Start, StartTime: when, Type: r.Type, ID: r.ID, User: r.User,
	}
}

// Apply carries out one step.
func (a *Agent) Apply(ctx context.Context, key string, action Action) error {
	switch action.Step {
	case Claim:
		if action.File.isNamed() {
			return a.claimNamed(ctx, action.File)
		}
		return a.claim(action.File, key)
	case Limit:
		return a.limit(action.File)
	case Forget:
		return pvefs.IgnoreMissing(os.Remove(a.markPath(key)))
	case Begin:
		if a.Workers.takes(action.File.Request) {
			return a.delegate(ctx, action.File)
		}
		return a.begin(ctx, action.File)
	case Record:
		return a.record(ctx, action.File)
	case Interrupt:
		return a.repair(ctx, action.File)
	case Restore:
		if a.isFinished(key) { // its worker has just ended
			return nil
		}
		return pvefs.IgnoreMissing(appendTo(a.Tree, a.path(key), outcomeLines(action.File.Status, action.File.Ended)))
	case Refuse:
		return a.end(action.File, action.Reason)
	}
	if err := a.Tree.Remove(a.path(key)); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("task %s: %w", key, err)
	}
	a.hide(key)
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.seen, key)
	delete(a.delegated, key)
	return nil
}

// Report shows the result of a named request, and asks to be called again when an ended task's file is old enough to go.
func (a *Agent) Report(key string, f File, s State, _ error) reconcile.Report {
	switch {
	case f.isNamed():
		return a.reportNamed(f, s)
	case f.UPID == (upid.UPID{}) && f.Status != "" && f.Request.Params[requestKey] == "": // refused
		return reconcile.Report{Path: Dir(a.Node) + "/" + key, Content: []byte(f.text), Errors: []string{f.Status}, Again: max(time.Second, keepEnded-s.Now.Sub(s.Written))}
	case f.Name == "" && !strings.HasPrefix(key, "UPID:") && !strings.HasPrefix(key, ownPrefix):
		return reconcile.Report{Path: Dir(a.Node) + "/" + key}
	case s.isResult:
		return reconcile.Report{Again: keepEnded}
	case s.Alive:
		return reconcile.Report{Again: time.Second}
	case f.Status == "":
		return reconcile.Report{}
	}
	return reconcile.Report{Again: max(time.Second, keepEnded-s.Now.Sub(s.Written))}
}

// claim renames the file called from, which holds a request, to its UPID, which has a number of its own.
func (a *Agent) claim(f File, from string) error {
	for {
		id := a.identify(f.Request, time.Now().Unix())
		id.PID = a.number()
		name := id.String()
		if refusal := a.usage.admit(name, a.Node, f); refusal != "" {
			return a.end(f, refusal)
		}
		err := a.Tree.RenameExclusive(a.path(from), a.path(name))
		if err != nil {
			a.usage.update(name, File{})
		}
		switch {
		case errors.Is(err, unix.EEXIST):
		case err == nil, errors.Is(err, unix.ENOENT): // withdrawn
			return nil
		default:
			return fmt.Errorf("task %s: claim: %w", f.Name, err)
		}
	}
}

func (a *Agent) path(name string) string { return filepath.Join(Dir(a.Node), name) }

var _ reconcile.Tracker[File, State] = (*Agent)(nil)
