package checks

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
)

// scheduledJobs finds the jobs of jobs.cfg that fail on this node. A job that fails on several nodes is one problem.
func (o Options) scheduledJobs(context.Context, *Snapshot) (all []problem.Finding, err error) {
	status := reconcile.Read(o.Tree, "nodes/"+o.Node+"/"+jobs.File)
	if status.State == reconcile.Unknown {
		err = fmt.Errorf("%s: %s", jobs.File, status.Value("reason"))
	}
	add := func(object, sentence string) {
		all = append(all, found(problem.Problem{Condition: problem.JobFailed, Object: object}, strings.ToUpper(sentence[:1])+sentence[1:]))
	}
	for _, f := range jobs.Failures(status.Lines()) {
		add(f.JobID, f.Describe(o.jobName(f.JobID)))
	}
	if reason := status.Value("error on " + o.Node); reason != "" {
		add(jobs.File, "jobs cannot be started on node "+o.Node+": "+reason)
	}
	return all, err
}

// jobName returns the ID of a job with its comment, as in "backup-3f9a (Nightly)": people do not choose the IDs of backup jobs.
func (o Options) jobName(id string) string {
	content, _ := view.Of(o.Tree).Text(jobs.File) // the ID is enough
	job, _ := section.ParseDocument(content, "").Section(id)
	comment, _ := job.Get("comment")
	if comment = strings.Join(strings.Fields(text.Decode(comment)), " "); comment == "" {
		return id
	}
	return fmt.Sprintf("%s (%.80s)", id, comment)
}
