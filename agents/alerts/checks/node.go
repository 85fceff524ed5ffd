package checks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/lazyregexp"
)

const (
	day           = 24 * time.Hour
	authorityFile = "pve-root-ca.pem"
)

func (o Options) certificates(ctx context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	certificates, err := o.records(ctx, "certificates/info")
	for _, c := range certificates {
		p := problem.Problem{Condition: problem.CertificateExpiring, Node: o.Node, Object: fmt.Sprint(c["filename"])}
		name := "The certificate " + p.Object + " of node " + o.Node
		if p.Object == authorityFile {
			p.Node, name = "", "The cluster's certificate "+p.Object
		}
		seconds, _ := c["notafter"].(int64)
		end, verb := time.Unix(seconds, 0), " expires on "
		if end.Before(s.Now) {
			verb = " has expired on "
		}
		f := found(p, name+verb+end.UTC().Format(time.DateOnly))
		f.Value = float64(end.Sub(s.Now)) / float64(day)
		all = append(all, f)
	}
	return all, err
}

// consoleTask matches the types of tasks that end with an error whenever a browser goes away.
var consoleTask = lazyregexp.New(`proxy|shell`)

func (o Options) tasks(_ context.Context, s *Snapshot) ([]problem.Finding, error) {
	ended, err := task.History(o.TaskLogs)
	var failures []string
	for _, t := range ended {
		if s.Now.Sub(time.Unix(t.Ended, 0)) < day && !t.Fine() && !consoleTask.MatchString(t.UPID.Type) {
			failures = append(failures, strings.TrimSpace(t.UPID.Type+" "+t.UPID.ID))
		}
	}
	if failures == nil {
		return nil, err
	}
	return []problem.Finding{found(problem.Problem{Condition: problem.TaskFailed, Node: o.Node}, "A task has failed on node "+o.Node+" within a day: "+firstOf(failures))}, err
}

func (o Options) packages(ctx context.Context, _ *Snapshot) (all []problem.Finding, _ error) {
	updates, e1 := o.records(ctx, "apt/update")
	if len(updates) > 0 {
		all = append(all, found(problem.Problem{Condition: problem.UpdatesAvailable, Node: o.Node}, fmt.Sprintf("Node %s has updates for %s", o.Node, count(len(updates), "package"))))
	}
	answer, e2 := o.Get(ctx, "status")
	status, _ := answer.(method.Record)
	if boot, _ := status["boot-info"].(method.Record); boot["reboot-required"] == 1 {
		all = append(all, found(problem.Problem{Condition: problem.RebootRequired, Node: o.Node}, "Node "+o.Node+" needs a reboot"))
	}
	return all, errors.Join(e1, e2)
}

// count returns "1 guest" or "2 guests".
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
