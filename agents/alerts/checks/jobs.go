package checks

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/reconcile"
)

// scheduledJobs finds the jobs of jobs.cfg that fail on this node. A job that fails on several nodes is one problem.
func (o Options) scheduledJobs(context.Context, *Snapshot) (all []problem.Finding, err error) {
	status := reconcile.Read(o.Tree, "nodes/"+o.Node+"/"+jobs.File)
	if status.State == reconcile.Unknown {
		err = fmt.Errorf("%s: %s", jobs.File, status.Value("reason"))
	}
	add := func(object, text string) {
		all = append(all, found(problem.Problem{Condition: problem.JobFailed, Object: object}, strings.ToUpper(text[:1])+text[1:]))
	}
	for _, f := range jobs.Failures(status.Lines()) {
		add(f.JobID, f.Text)
	}
	if text := status.Value("error on " + o.Node); text != "" {
		add(jobs.File, "jobs cannot be started on node "+o.Node+": "+text)
	}
	return all, err
}
