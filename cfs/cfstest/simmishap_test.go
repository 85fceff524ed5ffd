package cfstest

import (
	"slices"
	"time"

	"etcpve/cfs/command"
)

// pledge is what a machine knows beside its database of how far that was durable.
type pledge struct {
	now, owed command.Promise
	owes      bool
}

// attic is where a machine has older states of its database.
type attic struct {
	past       []plates // after the last syncs
	checkpoint plates   // without the write-ahead log
	copy       plates   // made by an operator
	beside     pledge   // as of then
	copied     time.Duration
}

const pastSyncs = 8

// keep remembers a state after a sync.
func (a *attic) keep(p plates) {
	a.past = append(a.past[max(0, len(a.past)-pastSyncs+1):], p)
}

// forgot compares what a database holds with what the machine has promised.
func (m *memory) forgotten() command.Forgotten {
	own := m.promise()
	if m.broken == forgetsPromises || !m.pledge.owes && own.Keeps(m.pledge.now) {
		return command.Forgotten{}
	}
	m.pledge.owes, m.pledge.owed = true, m.pledge.owed.Join(m.pledge.now)
	return command.Forgotten{Reason: "an older copy was put back", Promise: m.pledge.owed}
}

func (m *memory) promise() command.Promise {
	p := command.Promise{Term: m.kept.hard.Term, Vote: m.kept.hard.Vote, Last: m.kept.last(), LastTerm: m.kept.baseTerm}
	if k := len(m.kept.log); k > 0 {
		p.LastTerm = m.kept.log[k-1].Term
	}
	return p
}

func (m *memory) Forgot() command.Forgotten { return m.forgot }

func (m *memory) CaughtUp() error {
	m.forgot = command.Forgotten{}
	m.pledge.owes, m.pledge.owed = false, command.Promise{}
	return nil
}

// seesMishaps says in which worlds people and old age do harm, too.
func (w *world) seesMishaps() bool {
	onlyMishapsShowIt := w.broken == forgetsPromises || w.broken == tellsNothing
	return w.engine == nil && (onlyMishapsShowIt || slices.Contains([]uint64{2, 3, 6}, w.seed%7))
}

// mishap does harm as people and old age do, and more a moment later.
func (w *world) mishap() {
	if w.quiet {
		return
	}
	w.after(w.between(100*time.Millisecond, 1500*time.Millisecond), w.mishap)
	if w.calm {
		return
	}
	m := w.members[1+w.random.Uint64N(uint64(len(w.members)))]
	switch w.random.IntN(8) {
	case 0, 1:
		w.setBack(m, m.attic.copy, "older copy of a database put back")
	case 2:
		if len(m.attic.past) > 0 {
			w.setBack(m, m.attic.past[w.random.IntN(len(m.attic.past))], "end of a log lost")
		}
	case 3:
		w.setBack(m, m.attic.checkpoint, "write-ahead log deleted")
	case 4, 5:
		w.setBackWhole(m)
	case 6:
		if m.run != nil && m.run.mem != nil {
			w.count("disk filled by others")
			m.run.mem.crammed = !m.run.mem.crammed
		}
	case 7:
		w.count("certificate at its end")
		m.barred = w.now() + w.between(100*time.Millisecond, 3*time.Second)
	}
}

// backUp copies all disks now and then.
func (w *world) backUp() {
	w.after(w.between(time.Second, 4*time.Second), w.backUp)
	for _, id := range w.ids() {
		if m := w.members[id]; m.disk.base > 0 {
			m.attic.copy, m.attic.beside, m.attic.copied = *m.disk, *m.pledge, w.now()
		}
	}
}

// setBack puts an older state of its database on a machine. If more than one had forgotten
// something, nobody could go on without a person's decision.
func (w *world) setBack(m *member, older plates, what string) bool {
	l := w.leader()
	if older.base == 0 || l == nil || len(l.node.Status().Voters) < 2 || m.run == nil || m.run.state != running {
		return false
	}
	for _, id := range w.ids() {
		if other := w.members[id]; other.fresh || other.pledge.owes {
			return false
		}
	}
	w.crash(m, never)
	if m.disk.last() > older.last() {
		w.count(what)
	}
	*m.disk = older
	m.pledge.owes = true // until its next run finds out
	w.restartLater(m)
	return true
}

// setBackWhole puts an older state of the whole disk on a machine, which cannot know of it
// by itself. Somebody else must, or nobody could: all have heard since the copy was made,
// and nobody else comes to harm until they have told.
func (w *world) setBackWhole(m *member) {
	l, copied := w.leader(), m.attic.copied
	if copied < simSetUp {
		return // it would believe to be alone
	}
	for _, id := range w.ids() {
		o := w.members[id]
		if o.run == nil || o.run.state != running || o.run.mem.fails != never || o.run.began > copied || o != m && o.run != l && o.run.heard < copied+heardAfter {
			return
		}
	}
	whole := m.attic.beside
	if !w.setBack(m, m.attic.copy, "whole disk set back") {
		return
	}
	*m.pledge = whole
	w.calm = true
	w.after(2*time.Second, w.settleDown)
}

// heardAfter is how long it takes at least until all have heard of later confirmations.
const heardAfter = time.Second

// settleDown lets everything go on once all have caught up.
func (w *world) settleDown() {
	clear(w.net.cut)
	w.net.lose, w.net.double, w.net.slow = 0, 0, 3*time.Millisecond
	if w.converging() {
		w.calm = false
		return
	}
	w.after(100*time.Millisecond, w.settleDown)
}

// converging reports whether every node runs and has all that was agreed on a moment ago.
func (w *world) converging() bool {
	l := w.leader()
	for _, id := range w.ids() {
		m := w.members[id]
		if l == nil || m.run == nil || m.fresh || m.run.node.Status().Forgot || m.run.node.Status().Applied+20 < l.node.Status().Commit {
			return false
		}
	}
	return true
}
