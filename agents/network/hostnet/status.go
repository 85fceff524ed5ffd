package hostnet

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/view"
)

// The states of a node's network.
const (
	Unmanaged  = "unmanaged"   // the tree has no file for it
	Pending    = "pending"     // the agent has not applied the file yet
	Testing    = "testing"     // a change waits for its confirmation
	RolledBack = "rolled-back" // the file is not in effect, and is not tried again
	Drift      = "drift"       // the local file was edited
	Applied    = "applied"
)

// A Status describes the node's network.
type Status struct {
	State      string
	IsManaged  bool
	Timeout    time.Duration // that a change gets for its confirmation
	Remaining  time.Duration // until the rollback, while testing
	WaitingFor string        // while testing
	Reason     string        // of the rollback
	Time       time.Time     // of the rollback
	Problems   []string
}

func statusOf(w Wanted, s state, local Version) Status {
	status := Status{State: Applied, IsManaged: w.isManaged(), Timeout: w.Timeout, Problems: s.Problems}
	switch v := w.version(s); {
	case s.Trial != nil:
		status.State, status.Remaining, status.WaitingFor = Testing, s.Trial.Remaining(), s.Trial.WaitingFor
		if s.Trial.IsManual {
			status.WaitingFor = cmp.Or(status.WaitingFor, "network-confirm is set to manual")
		}
	case !w.isManaged():
		status.State, status.Problems = Unmanaged, nil
	case s.rejects(v):
		status.State, status.Reason, status.Time = RolledBack, s.Rejected.Reason, s.Rejected.Time
	case !v.is(s.Good):
		status.State, status.Problems = Pending, nil
	case s.hasDrift(local):
		status.State = Drift
	}
	return status
}

// Status needs no quorum and no running agent.
func (n Node) Status() (Status, error) {
	w, invalid := n.wanted(view.Of(n.Tree))
	s, e1 := n.load()
	local, e2 := n.readLocal()
	status := statusOf(w, s, local)
	if invalid != nil {
		status.Problems = append(status.Problems, invalid.Error())
	}
	return status, errors.Join(e1, e2)
}

// Report publishes the status of interfaces and nic-names.
func (a *Agent) Report(_ string, w Wanted, s Seen, err error) reconcile.Report {
	r, status := reconcile.Report{Path: a.Path(), Content: w.Content}, statusOf(w, s.state, s.local)
	line := func(key, value string) { r.Lines = append(r.Lines, reconcile.Line{Key: key, Value: value}) }
	wait := func(reason string) { r.Pending = append(r.Pending, reconcile.Pending{Key: "network", Reason: reason}) }
	line("network", status.State)
	switch status.State {
	case Testing:
		line("rollback", time.Now().Add(status.Remaining).UTC().Format(time.RFC3339))
		if s.isTrying(w.version(s.state)) {
			wait(strings.TrimSuffix("the change is rolled back unless it is confirmed: "+status.WaitingFor, ": "))
		} else {
			wait("an earlier change is still being tested")
		}
	case RolledBack:
		r.Errors = []string{fmt.Sprintf("this version was rolled back at %s: %s; correct the file, or run 'pvenode network retry' on the node",
			status.Time.UTC().Format(time.RFC3339), status.Reason)}
	case Drift:
		wait(s.editedFile(s.local) + " was edited on the node; run 'pvenode network adopt' there to keep the edit, or undo it")
	}
	for _, problem := range slices.Concat(status.Problems, problemsOf(s.planned)) {
		if !slices.Contains(r.Errors, problem) && (err == nil || !strings.Contains(err.Error(), problem)) {
			r.Errors = append(r.Errors, problem)
		}
	}
	if w.Names != nil {
		names := reconcile.Report{Path: hostfiles.Path(a.Name, hostfiles.NICNames), Content: w.Names}
		if !w.isManaged() || s.Good == nil || !w.version(s.state).is(&Version{Text: string(w.Content), Pins: s.Good.Pins}) {
			names.Pending = []reconcile.Pending{{Key: "names", Reason: "they are applied together with " + a.Path()}}
		}
		r.Others = []reconcile.Report{names}
	}
	if s.Kept != "" {
		line("kept", s.Kept)
	}
	for _, warning := range s.warnings {
		line("warning", warning)
	}
	return r
}
