package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/placement"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/layout"
)

// An Outcome says what a drain does with a guest.
type Outcome string

// The outcomes.
const (
	Migrates  Outcome = "migrate"
	Restarts  Outcome = "restart"
	ShutsDown Outcome = "shutdown"
	ByHA      Outcome = "ha"
	Stays     Outcome = "stay"
	Blocks    Outcome = "block"
)

// A Move is one row of the plan of a drain.
type Move struct {
	Guest   Guest
	Outcome Outcome
	Target  string // HA may choose another
	Reason  string // why it stays or blocks, or a warning about its target
}

// Moves returns what a drain of the node does with each of its guests. One that is down for its restart
// comes first, and then the largest that run.
func Moves(d Desired, o Observed) []Move { return newPlanner(d, o).moves() }

func (p *planner) moves() (moves []Move) {
	places := newPlacer(p.Desired, p.Observed)
	guests := slices.DeleteFunc(slices.Clone(p.Guests), func(g Guest) bool { return g.Node != p.Node })
	urgency := func(g Guest) int {
		switch {
		case g.State != Stopped:
			return 1
		case p.isDownForRestart(g):
			return 2
		}
		return 0
	}
	slices.SortStableFunc(guests, func(a, b Guest) int { return cmp.Or(urgency(b)-urgency(a), cmp.Compare(b.Memory, a.Memory)) })
	for _, g := range guests {
		move := p.moveOf(g, places)
		move.Guest = g
		moves = append(moves, move)
	}
	return moves
}

// Blockers returns why a drain cannot begin.
func Blockers(moves []Move) (reasons []string) {
	for _, m := range moves {
		if m.Outcome == Blocks {
			reasons = append(reasons, fmt.Sprint(m.Guest, ": ", m.Reason))
		}
	}
	return reasons
}

func (p *planner) isDownForRestart(g Guest) bool {
	m := p.record.Guest(g.VMID)
	return g.isRestartedByMove() && m != nil && m.Stopped
}

func (p *planner) moveOf(g Guest, places *placer) Move {
	home := p.homeOf(g)
	switch {
	case g.Kind == layout.LXC && p.movesOnlyVMs() && !p.isDownForRestart(g):
		return Move{Outcome: Stays, Reason: "the update does not reboot the node"}
	case g.State == Unknown:
		return Move{Outcome: Blocks, Reason: "its state is unknown"}
	case g.State == Stopping:
		return Move{Outcome: Blocks, Reason: "it is shutting down"}
	case home != "" && !p.Records[home].Draining:
		return Move{Outcome: Blocks, Reason: "it is about to return to node " + home}
	case g.State == Stopped && !p.isDownForRestart(g) && g.Lock != guestkit.LockMigrate:
		return p.moveOfStopped(g, places)
	case g.OnDrain == maintenance.Block:
		return Move{Outcome: Blocks, Reason: "it runs, and its policy is block"}
	case g.Lock != "":
		return Move{Outcome: Blocks, Reason: "it is locked (" + g.Lock + ")"}
	case g.Managed && p.HA.Disarmed:
		return Move{Outcome: Blocks, Reason: "HA manages it, and is disarmed"}
	case g.Managed && p.HA.IsStopped:
		return Move{Outcome: Blocks, Reason: "HA manages it, and pve-ha-lrm is stopped"}
	case g.OnDrain == maintenance.Shutdown && !g.Managed:
		return Move{Outcome: ShutsDown}
	}
	move := Move{Outcome: Migrates, Reason: cmp.Or(g.Obstacle, g.LiveObstacle)}
	if g.Managed {
		move.Outcome = ByHA
	} else if g.restartsToMove() || g.Kind == layout.LXC {
		move = Move{Outcome: Restarts, Reason: g.Obstacle}
	}
	if move.Reason == "" {
		move.Target, move.Reason = places.place(g, true)
	}
	if move.Reason != "" {
		move.Outcome = Blocks
		return move
	}
	if warnings := placement.Check(g.needsForMove(), move.Target, p.Nodes[move.Target].Node, placement.Migration).Warnings; warnings != nil {
		move.Reason = move.Target + " " + warnings[0]
	}
	return move
}

// moveOfStopped never blocks: a guest that is off does not mind a reboot.
func (p *planner) moveOfStopped(g Guest, places *placer) Move {
	reason := g.Obstacle
	switch {
	case g.Managed || g.OnDrain == maintenance.Shutdown || g.OnDrain == maintenance.Block || p.isDrainedOnlyForUpdate():
		reason = "it is stopped"
	case g.Crashed:
		reason = "it has crashed or does not start, and a move would start it"
	case g.Lock != "":
		reason = "it is locked (" + g.Lock + ")"
	case g.LocalDisks && g.OnDrain == maintenance.Auto:
		reason = "it is stopped, and has local disks"
	}
	var target string
	if reason == "" {
		target, reason = places.place(g, false)
	}
	if reason != "" {
		return Move{Outcome: Stays, Reason: reason}
	}
	return Move{Outcome: Migrates, Target: target}
}

func (p *planner) isDrainedOnlyForUpdate() bool {
	return p.record.Update != nil && !slices.Contains(p.Drained, p.Node)
}

func (p *planner) movesOnlyVMs() bool { return p.isDrainedOnlyForUpdate() && p.record.Update.OnlyVMs }

// homeOf returns the other node whose drain has sent a guest here, or "".
func (p *planner) homeOf(g Guest) string {
	for _, node := range slices.Sorted(maps.Keys(p.Records)) {
		if m := p.Records[node].Guest(g.VMID); node != p.Node && m != nil && !m.Visitor && g.is(*m) {
			return node
		}
	}
	return ""
}

// markDrain makes the record say whether the node is drained. Other nodes, Ceph and the alerts go by that.
func (p *planner) markDrain() Decision {
	u := p.record.Update
	wanted := slices.Contains(p.Drained, p.Node) || u != nil && u.Drains
	if wanted == p.record.Draining {
		return Decision{}
	}
	if p.record.Draining = wanted; !wanted {
		p.record.HAGuests = nil
		return p.act(Note, "end the drain, and bring the guests back")
	}
	var summary []string
	interrupts := false
	for _, m := range p.moves() {
		if m.Outcome != Stays {
			summary = append(summary, fmt.Sprint(m.Guest, " (", m.Outcome, ")"))
		}
		interrupts = interrupts || m.Outcome == Restarts || m.Outcome == ShutsDown
	}
	next := p.act(Note, "begin to drain the node")
	next.Action.step.Verb, next.Action.step.Interrupts = "drain", interrupts
	next.Action.step.Reason = "guests: " + cmp.Or(strings.Join(summary, ", "), "none")
	return next
}

func (p *planner) moveGuests() Decision {
	switch u := p.record.Update; {
	case p.isDrainedOnlyForUpdate() && u.Paused:
		return Decision{}
	case p.record.Draining:
		return firstOpen(p.forgetLostGuests, p.startRestarted, p.sendAway)
	}
	return firstOpen(p.forgetLostGuests, p.bringBack)
}

// forgetLostGuests drops the entries of guests that were destroyed, or that HA manages by now.
func (p *planner) forgetLostGuests() Decision {
	before := len(p.record.Guests)
	p.record.Guests = slices.DeleteFunc(p.record.Guests, func(m maintenance.Moved) bool {
		g, exists := p.guest(m)
		return !exists || g.Managed
	})
	if len(p.record.Guests) == before {
		return Decision{}
	}
	return p.act(Note, "forget the guests that are gone or managed by HA")
}

// startRestarted starts a guest that was shut down to migrate, and has arrived.
func (p *planner) startRestarted() Decision {
	for _, m := range p.record.Guests {
		if g, _ := p.guest(m); m.Stopped && g.Node != p.Node && g.isRestartedByMove() {
			return p.start(g)
		}
	}
	return Decision{}
}

// start starts a guest that the drain has shut down, unless somebody else has.
func (p *planner) start(g Guest) Decision {
	if reason := busyReason(g); reason != "" {
		return waitFor(reason)
	}
	if g.State == Running {
		p.record.Guest(g.VMID).Stopped = false
		return p.act(Note, "note that %s runs again", g)
	}
	return p.launch(g)
}

// launch starts a stopped guest in the state that it had. No task starts a guest paused, so that is left to its power file.
func (p *planner) launch(g Guest) Decision {
	switch {
	case !p.record.Guest(g.VMID).Paused:
		return p.actOn(g, Start, "")
	case !g.Paused:
		return p.actOn(g, StartPaused, "")
	case g.Crashed:
		return p.fail("%s does not start on node %s; its status has the cause", g, g.Node)
	}
	return waitFor(fmt.Sprint(g, ": it has not started yet"))
}

// busyReason says why no task can be started for a guest now, or "".
func busyReason(g Guest) string {
	switch {
	case g.State == Unknown:
		return fmt.Sprintf("%s: its state on node %s is unknown", g, g.Node)
	case g.State == Stopping:
		return fmt.Sprintf("%s: it is shutting down", g)
	case g.Lock != "":
		return fmt.Sprintf("%s: it is locked (%s)", g, g.Lock)
	}
	return ""
}

// sendAway moves the next guest, but none while any guest blocks the drain.
func (p *planner) sendAway() Decision {
	moves := p.moves()
	if len(moves) > 0 && moves[0].Outcome == Restarts && moves[0].Guest.State == Stopped {
		return p.migrate(moves[0].Guest, moves[0].Target) // a move that has begun is finished
	}
	if reasons := Blockers(moves); reasons != nil {
		return waitFor(reasons...)
	}
	for _, m := range moves {
		if m.Outcome == ByHA && !slices.Contains(p.record.HAGuests, m.Guest.VMID) {
			p.record.HAGuests = append(p.record.HAGuests, m.Guest.VMID)
			return p.act(Note, "note that HA has to move %s", m.Guest)
		}
	}
	if next := p.askHA(); !next.IsDone() {
		return next
	}
	if len(p.HA.GivenUp) > 0 {
		return p.fail("HA could not start %s on another node", strings.Join(p.HA.GivenUp, ", "))
	}
	if len(p.HA.Unmoved) > 0 {
		return p.fail("HA has repeatedly failed to migrate %s, and tries again within five minutes; the task log has the cause", strings.Join(p.HA.Unmoved, ", "))
	}
	waiting := slices.Clone(p.HA.Arriving)
	for _, m := range moves {
		switch g := m.Guest; {
		case m.Outcome == Stays:
		case m.Outcome == ByHA:
			waiting = append(waiting, fmt.Sprint(g, ": HA has not moved it yet"))
		case m.Outcome == ShutsDown, g.restartsToMove() && g.State == Running:
			p.noteDown(g)
			return p.actOn(g, ShutDown, "")
		default:
			return p.migrate(g, m.Target)
		}
	}
	return waitFor(waiting...)
}

// askHA has HA move its guests away. If the master has dropped the request for the VMs alone, the maintenance mode follows.
func (p *planner) askHA() Decision {
	isInForce := p.HA.Maintenance || p.HA.EvacuatesVMs && p.movesOnlyVMs()
	if !p.HA.InUse || p.HA.Disarmed || isInForce {
		return Decision{}
	}
	hasAsked := p.record.HAMaintenance
	p.record.HAMaintenance = true
	if p.movesOnlyVMs() && !hasAsked {
		return p.act(EvacuateVMs, "have HA move its VMs away")
	}
	return p.act(EnableHA, "enable HA's maintenance mode")
}

// migrate notes that a running container is down for a while, because its migration succeeds even if it does not start again.
func (p *planner) migrate(g Guest, target string) Decision {
	if p.entryOf(g); g.Kind == layout.LXC && g.State == Running {
		p.noteDown(g)
	}
	return p.actOn(g, Migrate, target)
}

// noteDown notes that the drain has to start a guest again.
func (p *planner) noteDown(g Guest) {
	m := p.entryOf(g)
	m.Stopped, m.Paused, m.RanOn = true, g.Paused, g.Node
}

// leaveNoGuestDown starts a guest that is down for a move which cannot go on now, as in a pause.
func (p *planner) leaveNoGuestDown() Decision {
	for _, m := range p.record.Guests {
		if g, exists := p.guest(m); exists && p.isDownForRestart(g) && busyReason(g) == "" {
			return p.start(g)
		}
	}
	return Decision{}
}

// maxRescues allows for a migration back and a start.
const maxRescues = 2

// rescue is the only work after a failure: a guest that is down for its move is started again where it last ran.
func (p *planner) rescue() Decision {
	for i := range p.record.Guests {
		m := &p.record.Guests[i]
		g, exists := p.guest(*m)
		if exists && p.isDownForRestart(g) && g.State == Running {
			return p.start(g) // which only notes it, so that a later stop is left alone
		}
		if !exists || !p.isDownForRestart(g) || m.Rescues >= maxRescues {
			continue
		}
		if reason := busyReason(g); reason != "" {
			return waitFor(reason)
		}
		if m.Rescues++; p.Nodes[m.RanOn].Online && g.Node != m.RanOn {
			return p.actOn(g, Migrate, m.RanOn)
		}
		return p.launch(g)
	}
	return Decision{}
}

// entryOf returns the guest's entry in the record, and adds one if there is none.
func (p *planner) entryOf(g Guest) *maintenance.Moved {
	if p.record.Guest(g.VMID) == nil {
		p.record.Guests = append(p.record.Guests, maintenance.Moved{VMID: g.VMID, ID: g.ID, Visitor: p.homeOf(g) != ""})
	}
	return p.record.Guest(g.VMID)
}

// bringBack returns the next guest, in the state that it had. One that is busy does not hold up the others.
func (p *planner) bringBack() Decision {
	if p.record.HAMaintenance {
		p.record.HAMaintenance = false
		return p.act(DisableHA, "disable HA's maintenance mode")
	}
	var waiting []string
	for _, m := range p.record.Guests {
		next := p.returnGuest(m)
		if next.Action != nil {
			return next
		}
		waiting = append(waiting, next.Waiting...)
	}
	return waitFor(waiting...)
}

func (p *planner) returnGuest(m maintenance.Moved) Decision {
	g, _ := p.guest(m)
	home, isBack := p.Nodes[p.Node], g.Node == p.Node || m.Visitor
	lack := whyUnfit(g, p.Node, home, true)
	switch reason := busyReason(g); {
	case isBack && m.Stopped:
		return p.start(g)
	case isBack:
		p.record.Guests = slices.DeleteFunc(p.record.Guests, func(other maintenance.Moved) bool { return other == m })
		return p.act(Note, "note that %s is back", g)
	case reason != "":
		return waitFor(reason)
	case g.Crashed && !m.Stopped:
		return waitFor(fmt.Sprintf("%s: it has crashed on node %s, and its return would start it; start or stop it", g, g.Node))
	case g.State == Running && lack != "":
		return waitFor(fmt.Sprintf("%s: it cannot return, because %s %s", g, p.Node, lack))
	case g.restartsToMove() && g.State == Running:
		p.noteDown(g)
		return p.actOn(g, ShutDown, "")
	}
	return p.migrate(g, p.Node)
}

// IsDrained reports whether no guest remains that has to leave the node, or to be started on another.
func IsDrained(d Desired, o Observed) bool {
	p := newPlanner(d, o)
	return o.Quorate && firstOpen(p.startRestarted, p.sendAway).IsDone()
}
