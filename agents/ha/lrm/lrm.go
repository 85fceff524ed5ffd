// Package lrm implements the HA local resource manager, which executes the CRM's decisions on one
// node.
//
// It handles the agent lock, the job queue, the restart policy and an orderly shutdown. It acts on
// guests only through Guests, and only while it holds the node's agent lock.
package lrm

import (
	"cmp"
	"maps"
	"slices"

	"etcpve/agents/ha"
)

const (
	// idleRounds is how many rounds an LRM keeps its lock without any service.
	idleRounds = 60
	// giveUpAfter is how many seconds a restart waits for a lost lock.
	giveUpAfter = 90
)

// leaving are the states in which a service is taken to another node.
var leaving = map[ha.ServiceState]bool{ha.Migrate: true, ha.Relocate: true}

// Cluster is what an LRM must know of its node's place in the cluster.
type Cluster interface {
	// Quorate reports whether this node belongs to the majority.
	Quorate() bool
	// Consistent reports whether the cluster file system answers with what the
	// cluster agreed on.
	Consistent() bool
	// ShutdownPolicy returns the policy of datacenter.cfg.
	ShutdownPolicy() string
	// Now returns the time in seconds.
	Now() int64
}

// Store is the way to the files under /etc/pve.
type Store interface {
	// Status reads ha/manager_status.
	Status() (ha.ManagerStatus, error)
	// Resources reads what is configured.
	Resources() (map[string]ha.Resource, error)
	// Publish writes the node's lrm_status.
	Publish(ha.LRMStatus) error
}

// Config is what an LRM is made of.
type Config struct {
	Node    string
	Cluster Cluster
	Store   Store
	Guests  Guests
	Halter  Halter    // without one, guests are stopped only with the lock
	Guard   *ha.Guard // of the node's agent lock
	Log     ha.Log    // with workers it is called at the same time
	// Announced is set when a status has been written; until then the LRM
	// waits for quorum before it looks at anything.
	Announced *bool
	// Workers is how many jobs may run beside the LRM, so that it goes on
	// renewing its lock; 0 does each job in the middle of a step.
	Workers int
	// JobEnded is called by a worker after its job, so that Continue gets called. It may be nil.
	JobEnded func()
}

// An LRM is one node's local resource manager. Its methods are called by one
// goroutine.
type LRM struct {
	Config
	state  ha.LRMState
	mode   ha.Mode
	seen   ha.ManagerStatus
	obeyed string       // the orders at the last step
	told   ha.LRMStatus // what it has tried to publish last
	work   *work
	idle   int   // rounds with the lock since there was any service here
	lostAt int64 // when the lock was lost
	ending shutdown

	isHalting  bool // the Halter has taken over
	isStopped  bool // by an operator; see SetStopped
	awaitsThaw bool // it has been stopped, and its services may still be frozen

	configured   map[string]ha.Resource // as read since the last look; may be nil
	configuredAt int64
}

// New returns an LRM that waits for its lock.
func New(c Config) *LRM {
	l := &LRM{Config: c, state: ha.LRMStarting, mode: ha.ModeActive, work: newWork(c.Node, c.Guests, c.Log, c.Workers)}
	l.work.jobEnded = c.JobEnded
	l.enter(ha.LRMWait)
	return l
}

// State returns the LRM's state.
func (l *LRM) State() ha.LRMState { return l.state }

// Mode returns the LRM's mode.
func (l *LRM) Mode() ha.Mode { return l.mode }

// Wait waits for the jobs that run beside the LRM. Without workers there are none.
func (l *LRM) Wait() { l.work.drain() }

// Step does one iteration. It reports whether the LRM has ended.
func (l *LRM) Step() (ended bool) {
	if l.mustHalt() {
		return l.halt()
	}
	if !*l.Announced && !l.publish() {
		if l.Halter != nil && l.ending.withNode() {
			return l.halt()
		}
		return l.ending.asked
	}
	l.look()
	l.obeyed = l.orders()
	if next := l.nextState(); next != l.state {
		l.enter(next)
	}
	if ended = duties[l.state](l); ended && l.leavesGuestsBehind() {
		return l.halt()
	}
	return ended
}

func (l *LRM) enter(s ha.LRMState) {
	l.Log.Info("status change %s => %s", l.state, s)
	l.state = s
	if s == ha.LRMLost {
		l.lostAt = l.Cluster.Now()
	}
}

// look reads what the CRM decided and follows it with the mode. If that can't
// be read the old decisions stay.
func (l *LRM) look() bool {
	status, err := l.Store.Status()
	if err != nil {
		l.Log.Err("updating service status from manager failed: %v", err)
		return false
	}
	l.seen, l.configured = status, nil
	l.work.forget(status.Services)
	if l.ending.asked {
		return true
	}
	l.awaitsThaw = l.isStopped || l.awaitsThaw && l.hasFrozenService()
	l.mode = l.wantedMode()
	return true
}

// wantedMode is the mode of an LRM that is not ending. Maintenance waits for the services that a stop
// has frozen, because the CRM neither thaws nor moves them in that mode.
func (l *LRM) wantedMode() ha.Mode {
	putsOffMaintenance := l.awaitsThaw && l.hasFrozenService()
	switch {
	case bool(l.seen.Requests[l.Node].Maintenance) && !putsOffMaintenance:
		return ha.ModeMaintenance
	case l.seen.Disarm != nil:
		return ha.ModeDisarm
	case l.isStopped:
		return ha.ModeRestart
	}
	return ha.ModeActive
}

func (l *LRM) nextState() ha.LRMState {
	if l.isStopped && !l.Guard.Watching() {
		return ha.LRMWait
	}
	return transitions[l.state](l)
}

// transitions return the next state from each state.
var transitions = map[ha.LRMState]func(*LRM) ha.LRMState{
	ha.LRMWait:        (*LRM).fromWait,
	ha.LRMLost:        (*LRM).fromLost,
	ha.LRMActive:      (*LRM).fromActive,
	ha.LRMMaintenance: (*LRM).fromMaintenance,
}

func (l *LRM) fromWait() ha.LRMState {
	switch {
	case l.Guard.Watching(): // an LRM before this one has crashed, and its services may run
		return l.fromLost()
	case l.mode == ha.ModeDisarm && !l.putsOffDisarming(), l.seen.Disarm != nil && l.ending.asked:
		// Nobody would give it anything to do, nor let it go.
		return ha.LRMWait
	case l.seen.ActiveOn(l.Node) > 0 && l.mayHold() && l.Guard.Hold():
		return ha.LRMActive
	}
	return ha.LRMWait
}

func (l *LRM) fromLost() ha.LRMState {
	if l.mayHold() && l.Guard.Hold() {
		return ha.LRMActive
	}
	return ha.LRMLost
}

func (l *LRM) fromActive() ha.LRMState {
	switch {
	case l.seen.FenceRequested(l.Node):
		l.Log.Err("node needs to be fenced - releasing agent_lock")
		return ha.LRMLost
	case !l.Guard.Hold():
		return ha.LRMLost
	case l.mode == ha.ModeMaintenance:
		return ha.LRMMaintenance
	case l.mode == ha.ModeDisarm:
		if l.work.run(l.resources); !l.work.done() || l.putsOffDisarming() {
			return ha.LRMActive
		}
		if !l.announceRelease() {
			return ha.LRMActive
		}
		l.Log.Info("HA disarm requested, releasing agent lock and watchdog")
		l.release()
		return ha.LRMWait
	case l.hasService() || l.activeServices() > 0:
		l.idle = 0
	case l.idle < idleRounds:
		l.idle++
	default:
		l.Log.Info("node had no service configured for %d rounds, going idle.", idleRounds)
		l.idle = 0
		l.release()
		return ha.LRMWait
	}
	return ha.LRMActive
}

func (l *LRM) fromMaintenance() ha.LRMState {
	active := l.activeServices() > 0 || len(l.work.busy) > 0
	switch {
	case l.seen.FenceRequested(l.Node):
		l.Log.Err("node needs to be fenced during maintenance mode - releasing agent_lock")
		return ha.LRMLost
	case l.mode == ha.ModeDisarm && !active && l.announceRelease():
		l.Log.Info("HA disarm requested during maintenance, releasing agent lock and watchdog")
		l.release()
		return ha.LRMWait
	case active && !l.Guard.Hold():
		return ha.LRMLost
	case l.mode == ha.ModeMaintenance:
		return ha.LRMMaintenance
	case l.Guard.Hold():
		return ha.LRMActive
	}
	return ha.LRMLost
}

// mayHold reports whether the lock may be asked for.
func (l *LRM) mayHold() bool {
	return !l.seen.FenceRequested(l.Node) && l.Cluster.Quorate()
}

// activeServices counts the services for which the watchdog has to stay armed. That includes a guest
// which has migrated here from a node that failed before it could report so.
func (l *LRM) activeServices() int {
	n := l.seen.ActiveOn(l.Node)
	for sid, s := range l.seen.Services {
		if s.Node != l.Node && s.IsRecovering() && l.Guests.Running(sid) {
			n++
		}
	}
	return n
}

func (l *LRM) hasService() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l.seen.Services)), func(s *ha.Service) bool { return s.Node == l.Node })
}

// putsOffDisarming reports whether the CRM waits for a service to leave this node
// before HA is disarmed.
func (l *LRM) putsOffDisarming() bool {
	for sid, s := range l.seen.Services {
		if _, done := l.work.results[s.UID]; s.Node == l.Node && leaving[s.State] && !done && !l.work.busy[sid] {
			return true
		}
	}
	return false
}

// announceRelease tells the CRM which services will run on without a watchdog, and reports whether that has
// succeeded. It comes before the release, because the node may be cut off right after it.
func (l *LRM) announceRelease() bool {
	running := l.runningServices(l.seen)
	mayRunGuests := len(running) > 0 || l.mode == ha.ModeDisarm
	if !mayRunGuests || !l.Guard.Watching() || l.ending.withNode() || l.publishWith(running) {
		return true
	}
	l.Guard.Lock() // a write that fails with quorum is no reason for a reset
	return false
}

func (l *LRM) release() {
	l.Guard.Unwatch()
	l.Guard.Unlock()
}

// duties do the work of each state. They report whether the LRM has ended.
var duties = map[ha.LRMState]func(*LRM) bool{
	ha.LRMWait:        (*LRM).wait,
	ha.LRMLost:        (*LRM).mourn,
	ha.LRMActive:      (*LRM).serve,
	ha.LRMMaintenance: (*LRM).maintain,
}

func (l *LRM) wait() (ended bool) {
	if l.ending.asked {
		return true
	}
	l.publish()
	return false
}

// mourn waits for the lock to come back or for the watchdog to bite.
func (l *LRM) mourn() (ended bool) {
	if !l.ending.asked {
		return false
	}
	active := l.activeServices()
	if active == 0 {
		if l.seen.Disarm == nil || !l.runsAnyService() { // else the CRM has not heard that this node disarms, and would recover its services
			l.Guard.Unwatch()
		}
		return true
	}
	l.Log.Err("got shutdown request in state 'lost_agent_lock' - detected %d running services", active)
	if l.ending.why == Restart && !l.Cluster.Consistent() {
		// After a crash of pmxcfs, systemd stops this process before it starts pmxcfs again.
		l.Log.Warn("the cluster file system is gone - exiting with an armed watchdog, which the next LRM has to take over")
		return true
	}
	if l.mode == ha.ModeRestart && l.Cluster.Now()-l.lostAt > giveUpAfter {
		l.Log.Err("lost agent lock and restart request for over %d seconds - giving up!", giveUpAfter)
		return true
	}
	return false
}

func (l *LRM) serve() (ended bool) {
	if l.look() {
		switch {
		case l.ending.asked:
			ended = l.finish()
		case !l.Cluster.Consistent():
			l.Log.Notice("temporary inconsistent cluster state (cfs restart?), skip round")
		case l.isStopped && l.mode == ha.ModeRestart:
			if isReleased := l.finish(); isReleased {
				l.enter(ha.LRMWait)
			}
		default:
			l.doServices()
		}
	}
	l.publish()
	return ended
}

// finish does the last work before the LRM ends, or is stopped by an operator.
func (l *LRM) finish() (ended bool) {
	if l.mode == ha.ModeRestart { // the CRM freezes no service that it has told to move
		moving := maps.Clone(l.seen.Services)
		maps.DeleteFunc(moving, func(_ string, s *ha.Service) bool { return !s.State.Moving() })
		l.work.plan(moving)
	}
	if l.work.run(l.resources); !l.work.done() {
		return false
	}
	if l.leavesGuestsBehind() {
		return true // with the watchdog armed, until halt has stopped them
	}
	if l.mode == ha.ModeRestart {
		if l.activeServices() > 0 || !l.announceRelease() {
			return false
		}
	} else if l.work.stopErrors > 0 {
		// A service may still run: if the node does not go down, the watchdog
		// that stays open resets it.
		return true
	}
	l.release()
	return true
}

func (l *LRM) maintain() (ended bool) {
	if !l.look() {
		return l.ending.asked
	}
	if l.activeServices() == 0 {
		if l.work.run(l.resources); l.work.done() && l.announceRelease() {
			l.release()
			ended = l.ending.asked
		}
	}
	if !ended {
		l.doServices()
	}
	l.publish()
	return ended
}

// doServices queues a job for every service here that needs one, and works. Once
// HA is to be disarmed, only those that are about to leave need one.
func (l *LRM) doServices() {
	services := l.seen.Services
	if l.mode == ha.ModeDisarm {
		services = maps.Clone(services)
		maps.DeleteFunc(services, func(_ string, s *ha.Service) bool { return !leaving[s.State] })
	}
	l.work.plan(services)
	l.work.run(l.resources)
}

// resources returns the configuration, or nil. Jobs that begin in the same second share one reading of it.
func (l *LRM) resources() map[string]ha.Resource {
	now := l.Cluster.Now()
	if l.configured != nil && l.configuredAt == now {
		return l.configured
	}
	resources, err := l.Store.Resources()
	if err != nil {
		l.Log.Err("unable to read resource configuration: %v", err)
		return nil
	}
	l.configured, l.configuredAt = resources, now
	return resources
}

// lease is the short lease to publish, or 0. A node that powers off keeps it after it has released its
// lock, so that its services are recovered as soon as after a power cut.
func (l *LRM) lease() ha.Lease {
	if l.mode == ha.ModeShutdown {
		return cmp.Or(l.Guard.ShortLease(), l.told.Lease)
	}
	return l.Guard.ShortLease()
}

// unguarded returns the services that a reset would not end, so that the CRM does not recover them.
func (l *LRM) unguarded() []string {
	if l.Guard.Watching() {
		return nil
	}
	seen := l.seen
	if !*l.Announced { // its first status thaws them, and comes before its first look
		seen, _ = l.Store.Status() // that look reports a failure
	}
	return l.runningServices(seen)
}

func (l *LRM) runningServices(status ha.ManagerStatus) []string {
	return slices.DeleteFunc(status.ServicesOn(l.Node), func(sid string) bool { return !l.Guests.Running(sid) })
}

// publish tells the CRM what this LRM is up to.
func (l *LRM) publish() bool { return l.publishWith(l.unguarded()) }

func (l *LRM) publishWith(unguarded []string) bool {
	l.told = ha.LRMStatus{
		State:     l.state,
		Mode:      l.mode,
		Results:   l.work.news(l.seen.Services),
		Timestamp: l.Cluster.Now(),
		Lease:     l.lease(),
		GoesDown:  ha.Flag(l.ending.withNode() && l.mode == ha.ModeMaintenance),
		IsLeaving: ha.Flag(l.ending.withNode()),
		Unguarded: unguarded,
		IsStopped: ha.Flag(l.isStopped && !l.ending.withNode()),
	}
	if !l.Cluster.Quorate() {
		return false
	}
	if err := l.Store.Publish(l.told); err != nil {
		l.Log.Err("unable to write lrm status file - %v", err)
		return false
	}
	*l.Announced = true
	return true
}
