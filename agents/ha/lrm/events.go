package lrm

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/ha"
)

// React is called when the manager status has changed. It does an extra step if the orders for this node have.
func (l *LRM) React() {
	if !l.ending.asked && l.look() && l.orders() != l.obeyed {
		l.Step()
	}
}

// orders describes what the CRM asks of this node. It leaves out the UIDs, which change after
// each result: otherwise the CRM and the LRM would wake each other without end.
func (l *LRM) orders() string {
	var services []string
	for sid, s := range l.seen.Services {
		if s.Node == l.Node || s.Target == l.Node {
			services = append(services, fmt.Sprintln(sid, s.State, s.Node, s.Target))
		}
	}
	slices.Sort(services)
	return fmt.Sprintln(l.mode, l.seen.Nodes[l.Node], strings.Join(services, ""))
}

// Tick is called once a second between steps. It renews a short lease, and tries to get a lost lock
// back before the watchdog expires.
func (l *LRM) Tick() {
	switch {
	case l.ending.asked || !l.Guard.Watching():
	case l.state == ha.LRMWait || l.state == ha.LRMLost:
		if l.Cluster.Quorate() || l.mustHalt() {
			l.Step()
		}
	case !l.seen.FenceRequested(l.Node):
		l.Guard.Renew() // the next step acts on a failure
		if l.beginJobs() && l.hasNews() {
			l.Step()
		}
	}
}

// Continue is called when a job has ended. It begins the next queued jobs, and does an extra step if
// the CRM is waiting for the result. While more jobs are queued it leaves that step to Tick, because
// a step takes time in proportion to all services.
func (l *LRM) Continue() {
	if l.beginJobs() && l.work.queue.isEmpty() && l.hasNews() {
		l.Step()
	}
}

// beginJobs begins queued jobs between two steps, and reports whether the LRM may work.
func (l *LRM) beginJobs() bool {
	isWorking := (l.state == ha.LRMActive || l.state == ha.LRMMaintenance) && l.Guard.Watching()
	if !isWorking || l.ending.asked {
		return false
	}
	l.work.run(l.resources)
	return true
}

// hasNews reports whether the CRM needs something that this LRM has not tried to publish yet.
func (l *LRM) hasNews() bool {
	for uid, result := range l.work.results {
		_, isTold := l.told.Results[uid]
		if s := l.seen.Services[result.SID]; !isTold && s != nil && s.AwaitsLRM() {
			return true
		}
	}
	return l.told.Lease != l.lease()
}
