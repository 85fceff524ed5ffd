package wiring

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"etcpve/agents/alerts"
	"etcpve/agents/backup/lastgood"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/temperature"
	replicationmethods "etcpve/agents/replication/methods"
	"etcpve/agents/rest/metrics"
)

// metricSources returns the domains' parts of /metrics.
func (p env) metricSources() []metrics.Source {
	replicas := p.remoteReplication(slog.New(slog.DiscardHandler))
	return []metrics.Source{
		{Name: "agents", Gauges: p.agentGauges},
		{Name: "backups", Gauges: func(_ context.Context, add metrics.Adder) error { return lastgood.Gauges(p.Tree, add) }},
		{Name: "ceph", Gauges: p.cephMonitoring().Gauges},
		{Name: "problems", Gauges: func(_ context.Context, add metrics.Adder) error { return alerts.Gauges(p.Tree, add) }},
		{Name: "temperatures", Gauges: func(_ context.Context, add metrics.Adder) error { return temperature.Gauges(p.Tree, add) }},
		{Name: "replication", OnEachNode: true, Gauges: func(_ context.Context, add metrics.Adder) error { return replicationmethods.Gauges(replicas, add) }},
	}
}

// agentGauges adds the health of this node's agents.
func (p env) agentGauges(_ context.Context, add metrics.Adder) error {
	groups := allProcesses()
	delete(groups, proxyProcess) // this request has come through it
	for _, process := range slices.Sorted(maps.Keys(groups)) {
		document := reconcile.Read(p.Tree, p.healthPath(process))
		for _, name := range groups[process] {
			var state string
			var up, restarts int64
			_, _ = fmt.Sscanf(document.Value("agent "+name), healthFormat, &state, &restarts) // no line: it is down
			if state == "running" && document.Value("reason") == "" {                         // pmxcfs adds one when the process has ended
				up = 1
			}
			add("etcpve_agent_up", "Whether an agent of this node is running.", float64(up), "agent", name, "process", string(process))
			add("etcpve_agent_restarts", "How often an agent has failed since its process started.", float64(restarts), "agent", name, "process", string(process))
		}
	}
	return nil
}
