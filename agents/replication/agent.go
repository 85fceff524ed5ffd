package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/schedule"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// An Agent runs the jobs of its node's guests, receives the copies of other guests, and activates them.
type Agent struct {
	node    Node
	log     *slog.Logger
	events  chan string
	loop    func() *reconcile.Loop
	serving sync.WaitGroup
	actions reconcile.Attempts[string, Action] // on guests, by their text

	mu        sync.Mutex // guards listening and checked
	listening *listener
	checked   int64 // when the last check of this node's copies began that has ended
}

type listener struct {
	binding nodeBinding
	address string
	stop    context.CancelFunc
}

// NewAgent prepares the agent of a node.
func NewAgent(n Node, log *slog.Logger) *Agent {
	a := &Agent{node: n, log: log.With("agent", "replication"), events: make(chan string, 1)}
	a.actions.Backoff, a.actions.Ended, a.actions.Log = backoff, a.ended, a.log
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		return reconcile.NewLoop(a, reconcile.Options{Name: "replication", Tree: n.Tree, Node: n.Name, Log: log, Keys: reconcile.OneKey(replica.File),
			Events: a.events, Settle: 50 * time.Millisecond})
	})
	return a
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// Run works until ctx ends, which also ends all runs.
func (a *Agent) Run(ctx context.Context) error {
	defer a.serving.Wait()
	defer a.actions.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.serving.Go(func() { a.watch(ctx) })
	return a.Loop().Run(ctx)
}

// Desired reads the jobs, their guests and the records of the copies.
func (a *Agent) Desired(v *view.View, _ string) (wantedState, error) {
	return readWanted(v, a.node.Name)
}

// Seen is what the node shows of replication.
type Seen struct {
	Now       time.Time
	Scheduler schedule.Scheduler
	States    map[string]schedule.State
	Busy      map[uint32]Action
	Taken     map[uint32]bool // guests on which another process or task works
	Leftovers []uint32        // guests with a hold or journals that no run is using
	Stale     []uint32        // guests with a store but no record
	Lost      map[uint32]bool // guests with kept volumes that no longer exist
	Attempts  map[string]reconcile.Attempt[Action]
	Trashed   map[uint32]bool // deleted guests that may return with their copies
	Listening *listener

	Checked   map[string]int64 // by node: when it has last checked its copies; no entry for an older release
	JobsSaved int64            // when replication.cfg was last changed
}

// Observe reads the states of the jobs, and looks for what interrupted runs have left.
func (a *Agent) Observe(ctx context.Context, _ string, w wantedState) (Seen, error) {
	n := a.node
	s := n.observeJobs(w)
	s.Lost, s.Trashed = map[uint32]bool{}, map[uint32]bool{}
	bin := trash.Dir(ctx, n.Tree)
	a.mu.Lock()
	s.Listening, s.Checked[n.Name] = a.listening, a.checked
	a.mu.Unlock()
	s.Attempts, s.Busy = a.actions.All(), map[uint32]Action{}
	for _, attempt := range s.Attempts {
		if attempt.Running {
			s.Busy[attempt.Action.Guest.VMID] = attempt.Action
		}
	}
	entries, _ := os.ReadDir(n.Dir) // without the directory there is nothing
	for _, e := range entries {
		switch vmid, ok := layout.ParseVMID(e.Name()); {
		case !ok, s.Busy[vmid].Verb == Mirror:
		case n.has(vmid, holdFile) || n.has(vmid, mirrorFile):
			s.Leftovers, s.Taken[vmid] = append(s.Leftovers, vmid), n.Turns.IsBusy(vmid)
		case (w.Guests[vmid] == nil || !w.Guests[vmid].Exists) && bin.KeepsReplication(vmid):
		case w.IsFormer(n.Name, vmid), w.Guests[vmid] != nil && w.Guests[vmid].Record.Former.On(n.Name) != nil:
		case n.has(vmid, resumeFile) && !w.ExpectsRun(n.Name, vmid),
			n.has(vmid, pendingFile), (&keeper{node: n, guest: job.Job{VMID: vmid}}).hasObsoleteStates(cmp.Or(w.Guests[vmid], &Guest{}).Record):
			s.Leftovers, s.Taken[vmid] = append(s.Leftovers, vmid), n.Turns.IsBusy(vmid)
		case w.Guests[vmid] == nil:
			s.Stale = append(s.Stale, vmid)
		}
	}
	for vmid, g := range w.Guests {
		s.Lost[vmid] = len(n.lostKept(ctx, g.Record)) > 0
		s.Trashed[vmid] = !g.Exists && bin.KeepsReplication(vmid)
	}
	return s, nil
}

// lostKept returns the kept volumes of this node that somebody has deleted.
func (n Node) lostKept(ctx context.Context, r replica.Record) []string {
	return slices.DeleteFunc(slices.Clone(r.Kept[n.Name]), func(volume string) bool {
		there, err := volumes.Exists(ctx, n.Catalog, volume)
		return there || err != nil
	})
}

// A Verb is one kind of action.
type Verb string

// The verbs.
const (
	Listen      Verb = "listen for"
	Unlisten    Verb = "stop listening for"
	Repair      Verb = "clean up after"
	Activate    Verb = "activate"
	Renumber    Verb = "renumber"
	FreeCopies  Verb = "delete"
	Turn        Verb = "redirect"
	Replicate   Verb = "run"
	Mirror      Verb = "synchronize"
	EndMirror   Verb = "suspend"
	RemoveJob   Verb = "remove"
	ForgetJob   Verb = "forget"
	ForgetGuest Verb = "forget the copies of"
	Tidy        Verb = "update the record of"
)

// An Action is one step of the agent.
type Action struct {
	Verb   Verb
	Guest  layout.Guest
	Job    Job
	Reason string

	first   bool // the run reads whole volumes
	binding nodeBinding
}

// String is the action as it is printed and logged.
func (a Action) String() string { return string(a.Verb) + " " + a.Describe().Object }

// Describe returns the action as data.
func (a Action) Describe() reconcile.Step {
	guest := fmt.Sprintf("guest %d", a.Guest.VMID)
	step := reconcile.Step{Verb: string(a.Verb), Object: "replication job " + a.Job.ID, Reason: a.Reason}
	switch a.Verb {
	case Listen, Unlisten:
		step.Object = "replication runs"
	case Repair:
		step.Object = "the replication of " + guest
	case Activate, Renumber:
		step.Object = "the copy of " + guest
	case FreeCopies:
		step.Object, step.Destroys = "obsolete copies of "+guest, true
	case ForgetGuest, Tidy:
		step.Object = guest
	case RemoveJob:
		step.Destroys = a.Job.Remove == "full"
	}
	return step
}

// How many runs a node has at once. First copies and comparisons have places of their own, so they hold up no other job.
const (
	maxFirstCopies = 4
	maxUpdates     = 8
)

// Plan is pure. It has at most one action for a guest, because each works in the background.
func (a *Agent) Plan(w wantedState, s Seen) (plan []Action) {
	switch {
	case w.Receives && (s.Listening == nil || s.Listening.binding != w.Binding || s.Listening.address != w.Address):
		plan = append(plan, Action{Verb: Listen, Reason: "this node is the target of a job", binding: w.Binding})
	case !w.Receives && (s.Listening != nil || w.Address != ""):
		plan = append(plan, Action{Verb: Unlisten, Reason: "this node is the target of no job"})
	}
	busy, room := maps.Clone(s.Taken), map[bool]int{true: maxFirstCopies, false: maxUpdates}
	for vmid, action := range s.Busy {
		if busy[vmid] = true; action.Verb == Replicate || action.Verb == Mirror && s.States[action.Job.ID].IsRunning() {
			room[action.first]--
		}
	}
	for _, action := range slices.Concat(a.planCopies(w, s), a.planJobs(w, s)) {
		switch isRun := action.Verb == Replicate || action.Verb == Mirror; {
		case slices.Contains([]Verb{ForgetJob, Turn, Tidy, EndMirror}, action.Verb):
		case busy[action.Guest.VMID], s.Attempts[action.String()].Waits(s.Now), isRun && room[action.first] <= 0:
			continue
		case isRun:
			room[action.first]--
			fallthrough
		default:
			busy[action.Guest.VMID] = true
		}
		plan = append(plan, action)
	}
	return plan
}

func (a *Agent) planCopies(w wantedState, s Seen) (plan []Action) {
	for _, vmid := range s.Leftovers {
		g := layout.Guest{VMID: vmid, Kind: layout.QEMU}
		if known := w.Guests[vmid]; known != nil && known.Exists {
			g = known.Guest
		}
		plan = append(plan, Action{Verb: Repair, Guest: g, Reason: "a run was interrupted"})
	}
	for _, vmid := range s.Stale {
		plan = append(plan, Action{Verb: ForgetGuest, Guest: layout.Guest{VMID: vmid}, Reason: "it is no longer replicated"})
	}
	for _, vmid := range slices.Sorted(maps.Keys(w.Guests)) {
		g := w.Guests[vmid]
		own := g.Record.Copies[a.node.Name]
		add := func(verb Verb, reason string) {
			plan = append(plan, Action{Verb: verb, Guest: g.Guest, Reason: reason})
		}
		moved := g.IsHere && !g.Record.IsLiveOn(a.node.Name) && !g.Record.IsStandby()
		switch {
		case s.Trashed[vmid]:
		case !g.Exists && g.Record.Node != "":
			add(ForgetGuest, "the guest no longer exists; its copies stay on their storages")
		case g.Record.Former.On(a.node.Name) != nil:
			add(Renumber, fmt.Sprintf("the guest had the VMID %d", g.Record.Former.VMID))
		case moved && g.Lock != guestkit.LockMigrate && own.IsComplete():
			add(Activate, "its file was moved here without a migration; the copy is of "+replica.FormatTime(own.DataTime()))
		case moved && g.Lock == "":
			add(Activate, "its file was moved here without a migration, and this node has no complete copy")
		case len(own.Obsolete) > 0 && g.Lock != guestkit.LockMigrate:
			add(FreeCopies, "no copy needs "+strings.Join(own.Obsolete, ", ")+" any more")
		case s.Lost[vmid]:
			add(Tidy, "a kept volume has been deleted")
		case g.IsHere && g.Record.Node != "" && !g.Record.IsStandby() && len(g.Jobs) == 0 && g.Record.IsBlank():
			add(Tidy, "it has no job and no copy")
		}
	}
	return plan
}

func (a *Agent) planJobs(w wantedState, s Seen) (plan []Action) {
	for _, id := range slices.Sorted(maps.Keys(s.States)) {
		if !slices.ContainsFunc(w.Jobs, func(j Job) bool { return j.ID == id }) && !s.States[id].IsRunning() {
			plan = append(plan, Action{Verb: ForgetJob, Job: Job{Job: replica.Job{ID: id}}, Reason: "the job was removed, or its guest has left this node"})
		}
	}
	for _, j := range w.Turned {
		plan = append(plan, Action{Verb: Turn, Job: j, Reason: "its guest is now on this node, and is replicated to node " + j.Target})
	}
	due := s.Scheduler.Due(w.Jobs, func(id string) schedule.State { return s.States[id] }, s.Now.Unix())
	plan = append(plan, planMirrorEnds(w, s, due)...)
	// A mirror keeps its guest, so the guest's other jobs go first.
	for _, j := range slices.Concat(slices.DeleteFunc(slices.Clone(due), Job.IsMirrored), slices.DeleteFunc(due, func(j Job) bool { return !j.IsMirrored() })) {
		g := w.Guests[j.VMID]
		action := Action{Verb: Replicate, Guest: g.Guest, Job: j, Reason: "the job is due", first: g.Record.Copies[j.Target].State == "" || g.Record.Copies[j.Target].Diverged}
		if action.first {
			action.Reason = "node " + j.Target + " has no copy to update yet"
		}
		action.Reason = cmp.Or(j.Outdated, action.Reason)
		action.first = action.first || schedule.IsVerifyDue(j, s.States[j.ID], s.Now.Unix())
		if j.IsMirrored() {
			action.Verb = Mirror
		}
		if j.Remove != "" {
			action.Verb, action.Reason = RemoveJob, "it has remove_job "+j.Remove
		}
		if !g.IsLocked() {
			plan = append(plan, action)
		}
	}
	return plan
}

// planMirrorEnds ends the mirrors whose job has changed, and those that keep another run from their guest.
func planMirrorEnds(w wantedState, s Seen, due []Job) (plan []Action) {
	for _, vmid := range slices.Sorted(maps.Keys(s.Busy)) {
		was := s.Busy[vmid].Job
		end := Action{Verb: EndMirror, Guest: s.Busy[vmid].Guest, Job: was}
		switch {
		case s.Busy[vmid].Verb != Mirror:
			continue
		case !slices.ContainsFunc(w.Jobs, func(j Job) bool {
			return j.ID == was.ID && j.IsMirrored() && j.Target == was.Target && j.Storage == was.Storage
		}):
			end.Reason = "the job has changed"
		case slices.ContainsFunc(due, func(j Job) bool {
			needsRun := j.ID != was.ID || j.Requested || j.Outdated != "" || schedule.IsVerifyDue(j, s.States[j.ID], s.Now.Unix())
			return j.VMID == vmid && needsRun && w.Guests[vmid].Record.InSync() != "" && !w.Guests[vmid].IsLocked()
		}):
			end.Reason = "a run of its guest is due"
		default:
			continue
		}
		if !s.Attempts[s.Busy[vmid].String()].Cancelled {
			plan = append(plan, end)
		}
	}
	return plan
}

// Apply carries out an action, or begins it in the background if it works on a guest.
func (a *Agent) Apply(ctx context.Context, _ string, action Action) error {
	switch action.Verb {
	case Listen:
		return a.listen(ctx, action.binding)
	case Unlisten:
		a.setListener(nil)
		return pvefs.IgnoreMissing(a.node.Tree.Remove(protocol.AddressPath(a.node.Name)))
	case ForgetJob:
		return a.node.states().Forget(action.Job.ID)
	case Turn:
		return a.node.turn(ctx, action.Job)
	case Tidy:
		return a.node.tidyRecord(ctx, action.Guest.VMID)
	case EndMirror:
		a.actions.Cancel(Action{Verb: Mirror, Job: action.Job}.String(), replica.ErrBusy)
	default:
		a.actions.Go(ctx, action.String(), action, func(ctx context.Context) error { return a.node.perform(ctx, action) })
	}
	return nil
}

// retryWait is the pause before an action that has failed is tried again. It does not grow, because
// a guest may be waiting for its copy to be activated.
const retryWait = 5 * time.Second

func backoff(failed reconcile.Attempt[Action]) time.Duration {
	if errors.Is(failed.Err, replica.ErrBusy) {
		return busyPoll
	}
	return retryWait
}

// ended logs a new failure of an action, and has the agent look again.
func (a *Agent) ended(action Action, err, previous error) {
	if err != nil && !errors.Is(err, replica.ErrBusy) && err.Error() != fmt.Sprint(previous) {
		a.log.Warn("cannot "+action.String(), "err", err)
	}
	a.actions.Forget(func(_ string, old reconcile.Attempt[Action]) bool { return time.Since(old.Retry) > time.Hour })
	a.wake()
}

func (a *Agent) wake() {
	select {
	case a.events <- replica.File:
	default:
	}
}

// perform carries out an action on a guest.
func (n Node) perform(ctx context.Context, action Action) error {
	vmid := action.Guest.VMID
	switch action.Verb {
	case Replicate, RemoveJob:
		return n.run(ctx, n.scheduler(nil), action.Job)
	case Mirror:
		return n.runSynchronously(ctx, action.Job)
	}
	k := &keeper{node: n, guest: n.guest(cmp.Or(action.Guest.Kind, layout.QEMU), vmid)}
	if action.Verb == Activate {
		release, err := n.Turns.Seize(ctx, vmid)
		if err != nil {
			return err
		}
		defer release()
		return k.recoverGuest(ctx)
	}
	ctx, release, err := n.Turns.Take(ctx, vmid)
	if err != nil {
		return err
	}
	defer release()
	if action.Verb == Renumber {
		return k.followRenumbering(ctx)
	}
	if w, err := readWanted(view.Of(n.Tree), n.Name); err != nil || w.Guests[vmid] == nil && w.IsFormer(n.Name, vmid) { // it was renumbered after the plan
		return cmp.Or(err, replica.ErrBusy)
	}
	switch action.Verb {
	case Repair:
		return errors.Join(n.endOrphanedMirror(ctx, vmid), n.release(ctx, vmid), k.settle(ctx), k.dropSuspended(nil), k.unpin(ctx))
	case FreeCopies:
		return k.freeObsolete(ctx)
	}
	// A restore or a deletion may be under way, so the trash is asked before and after the tree.
	isInTrash := func() bool { return trash.Dir(ctx, n.Tree).KeepsReplication(vmid) }
	wasInTrash, tree := isInTrash(), view.Of(n.Tree)
	_, found, e1 := ownerOf(tree, vmid)
	hasRecord, e2 := tree.Exists(replica.Path(vmid))
	isReplicated := found && hasRecord
	if err := errors.Join(e1, e2); err != nil || wasInTrash || isReplicated || isInTrash() {
		return err
	}
	if !found {
		if err := replica.Forget(n.Tree, vmid); err != nil {
			return err
		}
	}
	if err := errors.Join(k.pruneUndoLogs(), k.unpin(ctx)); err != nil {
		return err
	}
	return os.RemoveAll(string(n.store(vmid)))
}

// tidyRecord forgets the kept volumes that are gone, and a record that says nothing.
func (n Node) tidyRecord(ctx context.Context, vmid uint32) error {
	r, err := replica.Update(ctx, n.Tree, vmid, func(r *replica.Record) error {
		if r.Node == "" {
			return replica.ErrUnchanged
		}
		lost := n.lostKept(ctx, *r)
		r.Kept[n.Name] = slices.DeleteFunc(r.Kept[n.Name], func(volume string) bool { return slices.Contains(lost, volume) })
		return nil
	})
	jobs, e := replica.ReadJobs(view.Of(n.Tree))
	if err = errors.Join(err, e); err != nil || r.Node != n.Name || !r.IsBlank() || len(jobs.Of(vmid, n.Name, r)) > 0 {
		return err
	}
	return replica.Forget(n.Tree, vmid)
}

// turn writes the present direction of a job into replication.cfg.
func (n Node) turn(ctx context.Context, j Job) error {
	return replica.EditJobs(ctx, n.Tree, func(file *section.Document) error {
		if _, there := file.Section(j.ID); !there {
			return nil
		}
		err := errors.Join(file.Set(j.ID, "target", j.Target), file.Set(j.ID, "source", j.Source))
		if j.Storage != "" {
			err = errors.Join(err, file.Set(j.ID, "target-storage", j.Storage))
		}
		return err
	})
}

func (a *Agent) setListener(l *listener) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.listening != nil {
		a.listening.stop()
	}
	a.listening = l
}

// listen accepts the runs of other nodes, and publishes the address for that.
func (a *Agent) listen(ctx context.Context, binding nodeBinding) error {
	a.mu.Lock()
	l := a.listening
	a.mu.Unlock()
	if l == nil || l.binding != binding {
		socket, err := a.node.tunnel().Listen(tunnel.AnyMember, binding.Network)
		if err != nil {
			return err
		}
		serving, stop := context.WithCancel(ctx)
		l = &listener{binding: binding, address: socket.Address, stop: stop}
		a.setListener(l)
		a.serving.Go(func() {
			socket.Serve(serving, a.node.serve, func(err error) { a.log.Warn("refused a connection", "err", err) })
		})
	}
	if err := a.node.Tree.MkdirAll(replica.Dir); err != nil {
		return err
	}
	return a.node.Tree.Save(protocol.AddressPath(a.node.Name), []byte(l.address+"\n"))
}
