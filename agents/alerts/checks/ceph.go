package checks

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/view"
)

// ceph makes a problem of each health check that the coordinating Ceph agent has published.
func (o Options) ceph(_ context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	status := map[string]string{}
	for _, line := range reconcile.Read(o.Tree, cephcluster.File).Lines() {
		subject, _, _ := strings.Cut(line.Key, " on ")
		status[subject] = line.Value
	}
	if !strings.HasPrefix(status["health"], "HEALTH_") {
		return o.cephWithoutHealth(status["health"])
	}
	for subject, message := range status {
		check, isCheck := strings.CutPrefix(subject, "check ")
		isIn := func(class string) bool { return slices.Contains(strings.Fields(status[class]), check) }
		p := problem.Problem{Condition: problem.CephHealth, Object: check}
		switch {
		case !isCheck || isIn(cephcluster.MutedChecks):
			continue
		case isIn(cephcluster.SevereChecks):
			p.Severity = problem.Error
		case isIn(cephcluster.ExpectedChecks):
			p.Silenced = problem.Maintenance
		case slices.ContainsFunc(slices.Collect(maps.Keys(s.Members.Nodes)), s.isLeaving):
			p.Silenced = problem.Shutdown
		case isIn(cephcluster.OfflineChecks):
			p.Silenced = problem.Reported
		}
		all = append(all, found(p, "Ceph reports "+check+": "+message))
	}
	return all, nil
}

// cephWithoutHealth returns an error, which keeps the known checks open, unless there is no Ceph cluster yet.
func (o Options) cephWithoutHealth(health string) (all []problem.Finding, _ error) {
	conf, err := view.Of(o.Tree).Text(cephconf.Path)
	if cephconf.Parse(conf).MonHost() == "" {
		return nil, err
	}
	if reason, isSilent := strings.CutPrefix(health, "unknown: "); isSilent {
		all = append(all, found(problem.Problem{Condition: problem.CephHealth, Severity: problem.Error}, "Ceph does not answer: "+reason))
	}
	return all, errors.New("no node knows Ceph's health")
}
