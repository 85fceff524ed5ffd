package sim

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/agents/ha/lrm"
)

// A timedCluster runs the managers as real nodes do: each with its own rounds, ticks and events, and
// by its node's own clock. Scenarios have rounds of 20 seconds instead, which hide all races.
type timedCluster struct {
	*Cluster
	now      time.Duration
	machines []*machine
	leases   map[string]timedLock
	writes   int    // to the cluster's log
	commits  int    // of the manager status
	problem  string // the first guest that ran twice
	defects  defects

	// duringMigration is called before and after the hand-over of a live migration. It may be nil.
	duringMigration func(source, target *machine)
}

// defects switch safeguards off, to show that the runs would notice.
type defects struct {
	lateReset        time.Duration // of each device
	ignoresStops     bool          // the master does not know that an LRM is stopped
	keepsFencedLocks bool          // the master gives no lock back
	admitsAlways     bool          // guests start and arrive on any node
	trustsDevice     bool          // nothing happens if the device does not reset
}

type timedLock struct {
	holder  string // see process.identity
	renewed time.Duration
	lease   ha.Lease
}

// A machine is a node with a clock and a watchdog.
type machine struct {
	*node
	world         *timedCluster
	rate          float64       // of its clocks
	deviceTimeout time.Duration // what its device really takes
	refusesLeases bool          // its watchdog is slow, or of an older release
	ignoresLeases bool          // its pmxcfs is of an older release
	neverResets   bool          // its device has no effect

	booted    time.Duration   // its pmxcfs counts the default lease of older locks from here
	ledger    int             // changes when the node forgets which locks it holds
	guarded   []string        // the services that the watchdog process would kill
	isArming  bool            // its LRM has opened the watchdog, and not renewed its lock since
	stopped   map[string]bool // by an operator, for "lrm" and "crm"
	processes []*process
	deadlines deadlines
	replica   ha.ManagerStatus // as it was when the node was last connected
	commits   int              // that the replica has seen
}

// deadlines are those of a watchdog's clients, or 0 for one that has not armed it.
type deadlines struct{ crm, lrm time.Duration }

// A process is a CRM or an LRM, and its way to the world. It can be paused at each of its calls.
type process struct {
	nodeAccess
	on      *machine
	manager interface {
		Step() bool
		Tick()
		React()
		SetStopped(bool)
	}
	guard               *ha.Guard
	deadline            *time.Duration // among those of its machine
	identity            string         // survives a crash of the process, but no reboot
	round               time.Duration
	nextRound, nextTick time.Duration
	hasEvent, isBusy    bool
	isDead              bool
	prepared            time.Duration // the deadline that a confirmation sets

	callsToPause int    // counts down to the call at which pause runs
	pause        func() // lets time pass
	losesReply   bool   // its next renewal takes effect, but seems refused
}

var (
	errKilled   = errors.New("killed while it was paused")
	errNoQuorum = errors.New("no quorum")
)

func newTimedCluster(s Scenario, record func(Record)) *timedCluster {
	w := &timedCluster{leases: map[string]timedLock{}}
	w.Cluster = New(s, func(r Record) {
		r.Time = int64(w.now / time.Second)
		record(r)
	})
	for _, name := range w.names {
		w.machines = append(w.machines, &machine{node: w.nodes[name], world: w, rate: 1, deviceTimeout: ha.DeviceTimeout})
	}
	return w
}

// after returns the time at which d has passed by the machine's clock.
func (m *machine) after(from, d time.Duration) time.Duration {
	return from + time.Duration(float64(d)/m.rate)
}

func (m *machine) boot() {
	if !m.Power {
		m.Power, m.Network, m.deadlines = true, true, deadlines{}
		m.booted, m.guarded, m.stopped = m.world.now, nil, map[string]bool{}
		m.ledger++
		m.startProcesses(0)
	}
}

func (m *machine) cutPower() {
	m.killProcesses()
	m.powerOff()
	m.deadlines = deadlines{}
}

// expire does what happens when the machine's reset is due.
func (m *machine) expire() {
	if !m.neverResets {
		m.world.log(ha.Info, m.name, "reset by its watchdog")
		m.cutPower()
		return
	}
	m.world.log(ha.Info, m.name, "not reset by its watchdog")
	if !m.world.defects.trustsDevice {
		maps.DeleteFunc(m.running, func(sid string, _ bool) bool { return slices.Contains(m.guarded, sid) })
	}
	m.killProcesses()
	m.deadlines = deadlines{}
	m.ledger++
	m.startProcesses(time.Second)
}

func (m *machine) killProcesses() {
	for _, p := range m.processes {
		p.isDead = true
	}
	m.processes = nil
}

func (m *machine) startProcesses(delay time.Duration) {
	start := func(daemon, lock string, round time.Duration, deadline *time.Duration) *process {
		first := m.world.now + delay
		p := &process{nodeAccess: nodeAccess{m.node, daemon}, on: m, round: round, nextRound: first, nextTick: first + time.Second}
		p.deadline, p.identity = deadline, m.name+daemon+strconv.Itoa(m.ledger)
		p.guard = ha.NewGuard(lock, p, p, m.logger(daemon))
		p.guard.WantedLease = func() ha.Lease { return m.cluster.scenario.Settings.Lease }
		if *deadline != 0 {
			p.guard.Inherit()
		}
		m.processes = append(m.processes, p)
		return p
	}
	c := start("crm", ha.ManagerLock, 10*time.Second, &m.deadlines.crm)
	c.manager = crm.New(m.name, c, c, c, c.guard, m.logger("crm"))
	l := start("lrm", ha.AgentLock(m.name), 5*time.Second, &m.deadlines.lrm)
	l.manager = lrm.New(lrm.Config{Node: m.name, Cluster: l, Store: l, Guests: l, Guard: l.guard, Log: m.logger("lrm"), Announced: new(bool)})
}

// expiry returns when the machine's watchdog service stops feeding the device.
func (m *machine) expiry() time.Duration {
	const never = 1000 * time.Hour
	return min(cmp.Or(m.deadlines.crm, never), cmp.Or(m.deadlines.lrm, never))
}

// run lets time pass. A paused process calls it from within its own step.
func (w *timedCluster) run(d time.Duration) {
	for end := w.now + d; w.problem == ""; {
		at, resets, next := end, (*machine)(nil), (*process)(nil)
		for _, m := range w.machines {
			if reset := m.after(m.expiry(), m.deviceTimeout); reset < at {
				at, resets, next = reset, m, nil
			}
			for _, p := range m.processes {
				if due := p.due(); !p.isBusy && due < at {
					at, resets, next = due, nil, p
				}
			}
		}
		w.now = max(w.now, at)
		switch {
		case resets != nil:
			resets.expire()
		case next != nil:
			next.work()
		default:
			return
		}
	}
}

func (p *process) due() time.Duration {
	if p.hasEvent {
		return 0
	}
	return min(p.nextRound, p.nextTick)
}

func (p *process) work() {
	p.isBusy = true
	defer func() {
		if fault := recover(); fault != nil && fault != errKilled {
			panic(fault)
		}
		p.isBusy = false
	}()
	p.manager.SetStopped(p.on.stopped[p.daemon])
	switch now := p.on.world.now; {
	case p.nextRound <= now:
		p.nextRound = p.on.after(now, p.round)
		p.manager.Step()
	case p.hasEvent:
		p.hasEvent = false
		p.manager.React()
	default:
		p.nextTick = p.on.after(now, time.Second)
		p.manager.Tick()
	}
}

// wake raises an event for the running CRMs or LRMs.
func (w *timedCluster) wake(daemon string) {
	for _, m := range w.machines {
		for _, p := range m.processes {
			hasStarted := p.nextTick <= m.after(w.now, time.Second)
			p.hasEvent = p.hasEvent || p.daemon == daemon && hasStarted && p.Quorate()
		}
	}
}

// mayPause is a point at which the process can be paused.
func (p *process) mayPause() {
	if p.callsToPause--; p.callsToPause == 0 {
		p.pause()
	}
	if p.isDead {
		panic(errKilled)
	}
}

// write is a change of the tree, which needs quorum.
func (p *process) write(change func() error) error {
	defer p.mayPause()
	if p.mayPause(); !p.Quorate() {
		return errNoQuorum
	}
	p.on.world.writes++
	return change()
}

func (p *process) Now() int64 { return int64(p.on.world.now.Seconds() * p.on.rate) }

func (p *process) Try(name string, lease ha.Lease) (grip ha.Grip) {
	w, self := p.on.world, p.identity
	defer p.mayPause()
	p.mayPause()
	held, found := w.leases[name]
	if held.renewed < p.on.booted {
		held.renewed, held.lease = p.on.booted, ha.DefaultLease
	}
	if p.on.ignoresLeases {
		lease, held.lease = ha.DefaultLease, ha.DefaultLease
	}
	switch {
	case !p.Quorate():
		return ha.Refused
	case found && held.holder == self:
		grip = ha.Renewed
	case found && w.now < p.on.after(held.renewed, time.Duration(held.lease)*time.Second):
		return ha.Refused
	default:
		grip = ha.Taken
	}
	w.leases[name] = timedLock{self, w.now, lease.OrDefault()}
	w.writes++
	if p.losesReply {
		p.losesReply, grip = false, ha.Refused
	}
	return grip
}

func (p *process) Release(name string) bool {
	return p.write(func() error {
		isKept := p.on.world.defects.keepsFencedLocks && p.daemon == "crm" && name != ha.ManagerLock
		if p.on.world.leases[name].holder == p.identity && !isKept {
			delete(p.on.world.leases, name)
		}
		return nil
	}) == nil
}

func (p *process) AgentLock(node string) ha.Grip {
	return p.Try(ha.AgentLock(node), p.guard.ShortLease())
}

// setDeadline does nothing once any deadline of the node has passed.
func (p *process) setDeadline(deadline time.Duration) error {
	if p.on.world.now > p.on.expiry() {
		return errors.New("expired")
	}
	*p.deadline = deadline
	return nil
}

func (p *process) Open() error {
	p.mayPause()
	p.on.isArming = p.on.isArming || p.daemon == "lrm"
	return p.setDeadline(p.on.after(p.on.world.now, ha.DefaultLease.WatchdogTimeout()))
}

func (p *process) Prepare(lease ha.Lease) (err error) {
	p.mayPause()
	if lease.IsShort() && p.on.refusesLeases {
		lease, err = ha.DefaultLease, errors.ErrUnsupported
	}
	p.prepared = p.on.after(p.on.world.now, lease.WatchdogTimeout())
	*p.deadline = min(*p.deadline, p.prepared)
	return err
}

func (p *process) Update() {
	_ = p.setDeadline(p.prepared) // too late is too late
	p.on.isArming = p.on.isArming && p.daemon != "lrm"
}

func (p *process) Close() {
	if p.mayPause(); p.on.world.now <= p.on.expiry() {
		*p.deadline = 0
	}
}

func (p *process) View() (crm.View, error) {
	defer p.mayPause()
	v, err := crmStore{p.nodeAccess}.View()
	v.Now, v.LRMs, v.Resources = p.Now(), maps.Clone(v.LRMs), maps.Clone(v.Resources)
	for node, status := range v.LRMs {
		status.IsStopped = status.IsStopped && ha.Flag(!p.on.world.defects.ignoresStops)
		v.LRMs[node] = status
	}
	return v, err
}

func (p *process) Commit(out crm.Outcome) error {
	return p.write(func() error {
		defer p.on.world.wake("lrm")
		p.on.world.commits++
		out.Commands = min(out.Commands, len(p.cluster.commands))
		return crmStore{p.nodeAccess}.Commit(out)
	})
}

func (p *process) Status() (ha.ManagerStatus, error) {
	defer p.mayPause()
	m, seen := p.on, p.on.commits
	if p.Quorate() {
		m.replica, m.commits = p.cluster.scenario.Status, m.world.commits
	}
	if m.guarded == nil || m.commits != seen {
		m.guarded = m.replica.ServicesOn(p.name)
	}
	return p.on.replica, nil
}

func (p *process) Resources() (map[string]ha.Resource, error) {
	defer p.mayPause()
	return lrmStore{p.nodeAccess}.Resources()
}

func (p *process) Publish(status ha.LRMStatus) error {
	return p.write(func() error { return lrmStore{p.nodeAccess}.Publish(status) })
}
