package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/maintenance"
)

// A planner decides once. Its methods change record, which becomes that of the action.
type planner struct {
	Desired
	Observed
	record maintenance.Record
}

func newPlanner(d Desired, o Observed) *planner {
	return &planner{Desired: d, Observed: o, record: d.Records[d.Node].Clone()}
}

// Next returns the next step of a node. There is only ever one, so that a failure ends the work.
func Next(d Desired, o Observed) Decision {
	p := newPlanner(d, o)
	switch r := &p.record; {
	case len(d.Removed) > 0 && o.Quorate:
		next := p.act(ForgetNode, "end the drain of the removed node %s", d.Removed[0])
		next.Action.Target = d.Removed[0]
		return next
	case r.Task != nil:
		return p.followTask()
	case r.Failure != "" && r.FailedRequest != p.Request():
		Resume(r, o.Now)
		return p.act(Note, "try again, because the request has changed")
	case r.Failure != "" && o.Quorate:
		return p.rescue()
	case len(d.Problems) > 0 && o.Quorate:
		return p.leaveNoGuestDown()
	case r.Failure != "" || len(d.Problems) > 0:
		return Decision{} // the status has them as errors
	case !o.Quorate:
		return waitFor("the node has no quorum")
	}
	next := firstOpen(p.awaitReboot, p.beginOrEndUpdate, p.markDrain, p.moveGuests, p.updateStep, p.balance)
	if start := newPlanner(d, o).leaveNoGuestDown(); next.Action == nil && start.Action != nil {
		return start
	}
	if len(next.Waiting) > 0 && p.isOverdue() {
		return p.timeOut(next.Waiting)
	}
	return next
}

// firstOpen returns the decision of the first stage that is not done.
func firstOpen(stages ...func() Decision) Decision {
	for _, stage := range stages {
		if next := stage(); !next.IsDone() {
			return next
		}
	}
	return Decision{}
}

// Resume clears a failure, so that the step is tried again.
func Resume(r *maintenance.Record, now time.Time) {
	r.Failure, r.FailedRequest = "", ""
	for i := range r.Guests {
		r.Guests[i].Rescues = 0
	}
	noteProgress(r, now)
}

func noteProgress(r *maintenance.Record, now time.Time) {
	if r.Update != nil {
		r.Update.Since = now.Unix()
	}
}

// Request sums up what the file asks of the node.
func (d Desired) Request() string {
	request := fmt.Sprint("drain=", slices.Contains(d.Drained, d.Node))
	if u := d.Update; u != nil && d.Records[d.Node].Update != nil {
		request += fmt.Sprint(" update=", u.Name, " pause=", u.Paused)
	}
	return request
}

func (p *planner) act(verb Verb, format string, args ...any) Decision {
	a := &Action{Verb: verb, Text: fmt.Sprintf(format, args...), Old: p.Records[p.Node], New: p.record, Request: p.Request()}
	a.step = reconcile.Step{Object: "node " + p.Node, Verb: string(verb), Reason: a.Text, Interrupts: verb == Reboot || verb == ShutDown}
	return Decision{Action: a}
}

func (p *planner) actOn(g Guest, verb Verb, target string) Decision {
	text := fmt.Sprint(verb, " ", g)
	if target != "" {
		text += " to " + target
	}
	next := p.act(verb, "%s", text)
	next.Action.Guest, next.Action.Target, next.Action.step.Object = g, target, strings.ToLower(g.String())
	return next
}

func (p *planner) fail(format string, args ...any) Decision {
	p.record.Fail(fmt.Sprintf(format, args...), p.Request())
	return p.act(Note, "stop: %s", p.record.Failure)
}

// followTask waits for the record's task, and notes its result.
func (p *planner) followTask() Decision {
	task := *p.record.Task
	if !p.Task.HasEnded {
		return waitFor(task.Text)
	}
	p.record.Task = nil
	noteProgress(&p.record, p.Now)
	verb, moved := Verb(task.Verb), p.record.Guest(task.VMID)
	switch {
	case verb == Balance: // the guest's pause keeps a failed move from being repeated
	case p.Task.Interrupted && (verb == Upgrade || verb == Refresh):
		// An upgrade restarts the agents. apt goes on, and the next task follows it.
	case p.Task.Error != "":
		return p.fail("%s: %s", task.Text, p.Task.Error)
	case verb == Refresh && p.record.Update != nil:
		p.record.Update.Step = Listing
	case verb == Upgrade && p.record.Update != nil:
		p.record.Update.Step = Rebooting
	case verb == Migrate && moved != nil:
		moved.Arrived = p.Now.Unix()
	case verb == Start && moved != nil:
		moved.Stopped = false
	}
	return p.act(Note, "note the end of: %s", task.Text)
}
