package wiring

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"etcpve/agents/alerts"
	"etcpve/agents/guest/placement"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	replicationmethods "etcpve/agents/replication/methods"
	"etcpve/agents/rest"
)

// healthInterval is how often a process checks that its status is there: a restart of pmxcfs loses it.
const healthInterval = 5 * time.Second

// processStatusPath is the path below .status of the document about a process.
func processStatusPath(node, process string) string {
	return "nodes/" + node + "/" + rest.ProcessStatusPrefix + process
}

func (p env) healthPath(name process) string { return processStatusPath(p.Node, string(name)) }

// A health publishes how the agents of this process are.
type health struct {
	env
	process process
	changes chan struct{}
	log     *slog.Logger
}

func newHealth(p env, name process, log *slog.Logger) health {
	return health{p, name, make(chan struct{}, 1), log}
}

func (h health) changed() {
	select {
	case h.changes <- struct{}{}:
	default:
	}
}

// publish keeps the document current until ctx ends. The proxy cannot write one.
func (h health) publish(ctx context.Context, all []*supervised) {
	for h.process != proxyProcess && ctx.Err() == nil {
		if _, err := h.Tree.Stat(".version"); err == nil { // only pmxcfs notices the end of the process
			if err := (reconcile.Publisher{Tree: h.Tree, Node: h.Node}).Publish(h.report(ctx, all), nil); err != nil {
				h.log.Debug("health not published", "err", err)
			}
		}
		select {
		case <-time.After(wait.UntilNext(healthInterval)):
		case <-h.changes:
		case <-ctx.Done():
		}
	}
}

func (h health) report(ctx context.Context, all []*supervised) reconcile.Report {
	r := reconcile.Report{Path: h.healthPath(h.process), Content: []byte{}}
	for _, s := range all {
		now, state := s.state(), "running"
		if now.current == nil {
			state = "failed"
			r.Errors = append(r.Errors, fmt.Sprintf("agent %s: %v", s.name, now.failure))
		}
		r.Lines = append(r.Lines, reconcile.Line{Key: "agent " + s.name, Value: fmt.Sprintf(healthFormat, state, now.restarts)})
	}
	if h.process == agentsProcess {
		r.Lines = append(r.Lines, placement.Offer(ctx, h.catalog(), h.boot("", h.log).IsShuttingDown())...)
	}
	return r
}

const healthFormat = "%s after %d restarts"

type gaugeAdder = func(name, help string, value int64, labels ...string)

// gauges returns what adds the problems, and the health of Ceph and of this node's agents, to /metrics.
func (p env) gauges() func(context.Context, gaugeAdder) {
	ceph, replicas := p.cephMonitoring(), p.remoteReplication(slog.New(slog.DiscardHandler))
	return func(ctx context.Context, add gaugeAdder) {
		alerts.Gauges(p.Tree, add)
		ceph.Gauges(ctx, add)
		replicationmethods.Gauges(replicas, add)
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
				add("etcpve_agent_up", "Whether an agent of this node is running.", up, "agent", name, "process", string(process))
				add("etcpve_agent_restarts", "How often an agent has failed since its process started.", restarts, "agent", name, "process", string(process))
			}
		}
	}
}
