package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/replication"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

const agentName = "remote-replication"

// An Agent runs the remote replication jobs of its node's guests, and keeps standbys from running.
type Agent struct {
	node     Node
	events   chan string
	loop     func() *reconcile.Loop
	watching sync.WaitGroup
	actions  reconcile.Attempts[uint32, Action] // by VMID

	mu      sync.Mutex // guards watches
	watches map[uint32]watch
}

type watch struct {
	contact
	job  replica.RemoteJob
	stop context.CancelFunc
}

// NewAgent prepares the agent of a node.
func NewAgent(n Node) *Agent {
	a := &Agent{node: n, events: make(chan string, 1), watches: map[uint32]watch{}}
	a.actions.Ended, a.actions.Log = a.ended, n.Logger
	a.actions.Backoff = func(reconcile.Attempt[Action]) time.Duration { return retryWait }
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		return reconcile.NewLoop(a, reconcile.Options{Name: agentName, Tree: n.Tree, Node: n.Name, Log: n.Logger, Keys: reconcile.OneKey(replica.RemoteFile),
			Events: a.events, Settle: 50 * time.Millisecond})
	})
	return a
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// Run works until ctx ends, which also ends all runs.
func (a *Agent) Run(ctx context.Context) error {
	defer a.watching.Wait()
	defer a.actions.Wait()
	return a.Loop().Run(ctx)
}

// Wanted is what the tree says about remote replication.
type Wanted struct {
	Content  []byte // of remote-replication.cfg; nil without the file
	Problems []string
	Guests   []Guest // by VMID
}

// A Guest is one that has a job or is paired.
type Guest struct {
	layout.Guest                   // without a node if it does not exist
	Job          replica.RemoteJob // without an ID if it has none
	Pair         pair
	Record       replica.Record
	Lock         string
}

// isChained reports whether the guest has a job although it is the standby of another cluster's.
func (g Guest) isChained() bool { return g.Job.ID != "" && g.Record.IsStandby() && !g.Pair.Source }

// Desired reads the jobs and the pairs.
func (a *Agent) Desired(v *view.View, _ string) (Wanted, error) { return a.node.read(v) }

func (n Node) read(v *view.View) (w Wanted, err error) {
	if w.Content, err = v.Read(replica.RemoteFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return w, err
	}
	jobs, e1 := replica.ReadRemoteJobs(v)
	names, e2 := v.List(replica.Dir)
	if err := errors.Join(e1, e2); err != nil {
		return w, err
	}
	w.Problems = slices.Clone(jobs.Problems)
	vmids := slices.Collect(maps.Keys(jobs.ByVMID))
	for _, name := range names {
		stem, paired := strings.CutSuffix(name, replica.PairSuffix)
		if vmid, ok := layout.ParseVMID(stem); ok && paired {
			vmids = append(vmids, vmid)
		}
	}
	slices.Sort(vmids)
	for _, vmid := range slices.Compact(vmids) {
		g, err := n.readGuest(v, vmid)
		if err == nil && g.Node == "" && trash.Of(v).KeepsReplication(vmid) {
			continue
		}
		if err != nil {
			w.Problems = append(w.Problems, fmt.Sprintf("guest %d: %s", vmid, err))
			continue
		}
		g.Job = jobs.ByVMID[vmid]
		w.Guests = append(w.Guests, g)
	}
	return w, nil
}

func (n Node) readGuest(v *view.View, vmid uint32) (g Guest, err error) {
	var e1, e2, e3 error
	g.Guest, _, e1 = v.Locate(vmid)
	g.Pair, e2 = readPair(v, vmid)
	g.Record, e3 = replica.Read(v, vmid)
	if g.VMID, err = vmid, errors.Join(e1, e2, e3); err != nil || g.Node != n.Name {
		return g, err
	}
	c, _, err := v.Guest(g.Guest)
	if err == nil {
		g.Lock = c.Main.Get("lock")
	}
	return g, err
}

// Seen is what the node shows of remote replication.
type Seen struct {
	Now       time.Time
	Scheduler schedule.Scheduler
	States    map[uint32]schedule.State
	Taken     map[uint32]bool // guests on which another process or task works
	Running   map[uint32]bool // standbys that run
	Attempts  map[uint32]reconcile.Attempt[Action]
	Watches   map[uint32]watch
}

// Observe looks for standbys that run, and for work in progress.
func (a *Agent) Observe(ctx context.Context, _ string, w Wanted) (Seen, error) {
	n := a.node
	s := Seen{Now: time.Now(), States: map[uint32]schedule.State{}, Taken: map[uint32]bool{}, Running: map[uint32]bool{}}
	a.mu.Lock()
	s.Attempts, s.Watches = a.actions.All(), maps.Clone(a.watches)
	a.mu.Unlock()
	if len(w.Guests) > 0 {
		s.Scheduler = n.scheduler(nil)
	}
	for _, g := range w.Guests {
		if g.Node != n.Name {
			continue
		}
		s.States[g.VMID], s.Taken[g.VMID] = g.Pair.state(n.Name), n.IsBusy(g.VMID)
		if g.Record.IsStandby() {
			s.Running[g.VMID], _ = n.Guest(g.Kind, g.VMID).Guest.Running(ctx, g.VMID) // the guest's own agent reports an error
		}
	}
	return s, nil
}

// A Verb is one kind of action.
type Verb string

// The verbs.
const (
	Watch     Verb = "watch the other cluster of"
	Unwatch   Verb = "stop watching the other cluster of"
	Replicate Verb = "run the remote replication job of"
	RemoveJob Verb = "remove the remote replication job of"
	Secure    Verb = "stop and lock"
	Forget    Verb = "forget the pairing of"
)

// An Action is one step of the agent.
type Action struct {
	Verb   Verb
	Guest  layout.Guest
	Job    replica.RemoteJob
	Reason string

	first bool // the job has never completed a run
}

// String is the action as it is printed and logged.
func (a Action) String() string { return fmt.Sprintf("%s guest %d", a.Verb, a.Guest.VMID) }

// Describe returns the action as data.
func (a Action) Describe() reconcile.Step {
	return reconcile.Step{Verb: string(a.Verb), Object: fmt.Sprintf("guest %d", a.Guest.VMID), Reason: a.Reason,
		Interrupts: a.Verb == Secure, Destroys: a.Verb == RemoveJob && a.Job.Remove == "full"}
}

// maxRuns is how many updates a node has at once, and how many first copies beside them.
const maxRuns = 4

// Plan is pure.
func (a *Agent) Plan(w Wanted, s Seen) (plan []Action) {
	watched, room := maps.Clone(s.Watches), map[bool]int{true: maxRuns, false: maxRuns}
	for _, attempt := range s.Attempts {
		if attempt.Running {
			room[attempt.Action.first]--
		}
	}
	guests := slices.Clone(w.Guests)
	slices.SortStableFunc(guests, func(a, b Guest) int { return cmp.Compare(a.Pair.State.LastTry, b.Pair.State.LastTry) })
	for _, g := range guests {
		if g.Node == a.node.Name && g.Job.ID != "" && g.Pair.Source {
			if watched[g.VMID].job != g.Job {
				plan = append(plan, Action{Verb: Watch, Guest: g.Guest, Job: g.Job, Reason: "it must not start after a failover"})
			}
			delete(watched, g.VMID)
		}
		action := a.planGuest(g, s)
		lacksRoom := action.Verb == Replicate && room[action.first] <= 0
		if action.Verb == "" || s.Attempts[g.VMID].Waits(s.Now) || lacksRoom {
			continue
		}
		room[action.first]--
		plan = append(plan, action)
	}
	for _, vmid := range slices.Sorted(maps.Keys(watched)) {
		plan = append(plan, Action{Verb: Unwatch, Guest: layout.Guest{VMID: vmid}, Reason: "its job was removed, or it has left this node"})
	}
	return plan
}

// planGuest returns an action without a verb if there is nothing to do.
func (a *Agent) planGuest(g Guest, s Seen) Action {
	action, state := Action{Guest: g.Guest, Job: g.Job}, s.States[g.VMID]
	next := s.Scheduler.Next(g.run(), state)
	switch isStandby := g.Record.IsStandby(); {
	case g.Node == "" && g.Pair.ID != "":
		action.Verb, action.Reason = Forget, "the guest no longer exists"
	case g.Node != a.node.Name:
	case isStandby && (s.Running[g.VMID] || g.Lock == ""):
		action.Verb, action.Reason = Secure, "it is a standby"
	case g.Job.ID == "" || g.isChained() || next == 0 || next > s.Now.Unix() || state.IsRunning() || s.Taken[g.VMID]:
	case !isStandby && (!g.Record.IsLiveOn(g.Node) || g.Lock != "" && !replica.SharesGuest(g.Lock)):
	case g.Job.Remove != "":
		action.Verb, action.Reason = RemoveJob, "it has remove_job "+g.Job.Remove
	default:
		action.Verb, action.Reason, action.first = Replicate, "the job is due", state.LastSync == 0
	}
	return action
}

// Apply begins an action in the background.
func (a *Agent) Apply(ctx context.Context, _ string, action Action) error {
	vmid := action.Guest.VMID
	if action.Verb != Watch && action.Verb != Unwatch {
		a.actions.Go(ctx, vmid, action, func(ctx context.Context) error { return a.node.perform(ctx, action) })
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if old, there := a.watches[vmid]; there {
		old.stop()
		delete(a.watches, vmid)
	}
	if action.Verb == Unwatch {
		return a.node.clearances().Revoke(vmid)
	}
	ctx, stop := context.WithCancel(ctx)
	a.watches[vmid] = watch{job: action.Job, stop: stop}
	a.watching.Go(func() {
		a.node.side(action.Guest.Kind, vmid).watch(ctx, action.Job, func(c contact) { a.publish(ctx, vmid, c) })
	})
	return nil
}

// publish notes what the watch of a guest has found, unless the watch has been ended.
func (a *Agent) publish(ctx context.Context, vmid uint32, c contact) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w := a.watches[vmid]; ctx.Err() == nil && (w.Role != c.Role || w.Problem != c.Problem) {
		w.contact = c
		a.watches[vmid] = w
		a.wake()
	}
}

func (a *Agent) wake() {
	select {
	case a.events <- replica.RemoteFile:
	default:
	}
}

// retryWait is the pause before an action that has failed is tried again.
const retryWait = 5 * time.Second

// ended logs a new failure of an action, and has the agent look again.
func (a *Agent) ended(action Action, err, previous error) {
	if err != nil && !errors.Is(err, replica.ErrBusy) && err.Error() != fmt.Sprint(previous) {
		a.node.Logger.Warn("cannot "+action.String(), "agent", agentName, "err", err)
	}
	a.wake()
}

func (n Node) perform(ctx context.Context, action Action) error {
	if action.Verb == Forget {
		if _, found, err := view.Of(n.Tree).Locate(action.Guest.VMID); err != nil || found || trash.Dir(ctx, n.Tree).KeepsReplication(action.Guest.VMID) {
			return err
		}
		return replica.ForgetPair(n.Tree, action.Guest.VMID)
	}
	s := n.side(action.Guest.Kind, action.Guest.VMID)
	waiting, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	unlock, err := s.lock(waiting)
	if err != nil {
		return errors.Join(replica.ErrBusy, err)
	}
	defer unlock()
	if action.Verb == Secure {
		return s.secure(ctx)
	}
	return s.run(ctx, action.Job, nil)
}

// How often the agent looks again without an event.
const (
	waitPoll = time.Second
	idlePoll = 20 * time.Second
)

// maxJobLines is for how many jobs the status has lines; its size is limited.
const maxJobLines = 50

// Report shows the jobs of this node's guests, and what has failed.
func (a *Agent) Report(_ string, w Wanted, s Seen, _ error) reconcile.Report {
	r := reconcile.Report{Path: replica.RemoteFile, Content: w.Content, PerNode: true, Errors: w.Problems}
	for _, g := range w.Guests {
		if r.Again = cmp.Or(r.Again, idlePoll); g.Node != a.node.Name || s.States == nil {
			continue
		}
		if f := s.Attempts[g.VMID]; f.Err != nil && f.Action.Verb == Secure && a.planGuest(g, s).Verb == Secure {
			if r.Again = waitPoll; !errors.Is(f.Err, replica.ErrBusy) {
				r.Errors = append(r.Errors, fmt.Sprintf("cannot %s: %s", f.Action, f.Err))
			}
		}
		if g.Job.ID == "" {
			continue
		}
		state, job := s.States[g.VMID], fmt.Sprint("job ", g.VMID)
		next := s.Scheduler.Next(g.run(), state)
		if next > 0 {
			r.Again = min(r.Again, max(time.Unix(next, 0).Sub(s.Now), waitPoll))
		}
		if problem := g.problem(s.Scheduler, state, s.Watches[g.VMID].contact); problem != "" {
			r.Errors = append(r.Errors, job+": "+problem)
		} else if g.Job.Remove != "" {
			r.Pending = append(r.Pending, reconcile.Pending{Key: job, Reason: "the job is being removed"})
		} else if next > 0 && next < s.Now.Add(-time.Minute).Unix() && state.LastSync > 0 && !state.IsRunning() {
			r.Pending = append(r.Pending, reconcile.Pending{Key: job, Reason: "the run is overdue; the guest is locked or busy, or the node has too many runs"})
		} else if state.LastSync == 0 && !g.Job.Disabled {
			r.Pending = append(r.Pending, reconcile.Pending{Key: job, Reason: "cluster '" + g.Job.Cluster + "' has no complete copy yet"})
		}
		if state.LastSync > 0 && len(r.Lines) < maxJobLines {
			r.Lines = append(r.Lines, reconcile.Line{Key: job, Value: fmt.Sprintf("%s here, last run at %s", roleOf(g.Record), replica.FormatTime(state.LastSync))})
		}
	}
	return r
}

// problem says why the job does not protect its guest; it is "" if it does.
func (g Guest) problem(s schedule.Scheduler, state schedule.State, other contact) string {
	switch {
	case g.isChained():
		return errChained.Error()
	case other.Problem != "" && other.Role == "" && !g.Record.IsStandby() && g.Job.WaitsForever:
		return "the guest cannot start while it is unknown whether it was failed over: " + other.Problem
	case other.Problem != "":
		return other.Problem
	case g.Pair.Forced && other.Role == live:
		return describeRoles(g.Job, roleOf(g.Record), other.Role)
	case g.Job.Disabled && g.Job.Remove == "":
		return ""
	}
	return cmp.Or(state.Error, g.run().Outdated, g.Pair.describeLapse(g.Job), describeDelay(s, g.run(), state))
}

// run returns the job as the scheduler needs it. A damaged standby, in either cluster, is repaired at once.
func (g Guest) run() replication.Job {
	j := runOf(g.Kind, g.Job.Job)
	if fault := g.Record.Copies[g.Node].Fault(); fault != "" && g.Record.IsStandby() {
		j.Outdated = "the copy in this cluster cannot be used: " + fault
	} else if g.Pair.Fault != "" && !g.Record.IsStandby() {
		j.Outdated = g.Pair.describeLapse(g.Job)
	}
	return j
}

// describeDelay is "" unless a job is overdue without a failed run. A comparison may take its time.
func describeDelay(s schedule.Scheduler, j replication.Job, state schedule.State) string {
	isVerifying := state.IsRunning() && state.LastVerifyTry == state.LastTry
	if state.Error != "" || state.LastSync == 0 || isVerifying || !s.IsOverdue(j, state.LastSync, time.Now().Unix()) {
		return ""
	}
	return "the job is overdue, and its last run was at " + replica.FormatTime(state.LastSync)
}
