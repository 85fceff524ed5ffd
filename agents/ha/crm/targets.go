package crm

import (
	"maps"

	"etcpve/agents/ha"
)

// A move that has failed freeAttempts times is repeated after a pause, which grows by pauseStep up to maxPause seconds.
const (
	freeAttempts = 3
	pauseStep    = 60
	maxPause     = 300
)

// A route is a service and a node that it was to move to.
type route struct{ sid, target string }

// moveFailures counts the failures in a row on one route.
type moveFailures struct {
	count  int64
	last   int64        // seconds
	source string       // node
	state  ha.NodeState // of the source
}

func (r *round) noteFailedMove(t task) {
	at := route{t.sid, t.s.Target}
	r.failedMoves[at] = moveFailures{r.failedMoves[at].count + 1, r.view.Now, t.s.Node, r.status.Nodes[t.s.Node]}
}

// forgetFailedMoves gives a route a new start when its service has moved, or the state of either node has changed.
func (r *round) forgetFailedMoves() {
	r.failedMoves = maps.Clone(r.failedMoves)
	maps.DeleteFunc(r.failedMoves, func(at route, f moveFailures) bool {
		s := r.status.Services[at.sid]
		return s == nil || s.Node != f.source || r.status.Nodes[f.source] != f.state || !r.online(at.target)
	})
}

// isPaused reports whether the next attempt to move a service to a node has to wait.
func (r *round) isPaused(sid, target string) bool {
	f := r.failedMoves[route{sid, target}]
	return f.count >= freeAttempts && r.view.Now < f.last+min((f.count-freeAttempts+1)*pauseStep, maxPause)
}

// isEvacuated reports whether a service has to stay off a node that is online.
func (r *round) isEvacuated(sid, node string) bool {
	return bool(r.status.Requests[node].EvacuateVMs) && !isContainer(sid)
}

// fit judges a node for a service. Its own node fits unless it is evacuated.
func (r *round) fit(sid, node string) Fit {
	switch {
	case r.isEvacuated(sid, node):
		return Fit{Obstacle: "takes no VMs during its update"}
	case node == r.status.Services[sid].Node:
		return Fit{}
	case bool(r.view.LRMs[node].IsStopped):
		return Fit{Obstacle: "has pve-ha-lrm stopped"}
	case r.view.Check == nil:
		return Fit{}
	}
	return r.view.Check(Move{SID: sid, Target: node, IsRecovery: r.isRecovering(sid), After: r.recovered[node]})
}

// fittingNodes returns the online nodes on which the guest of a service can run.
func (r *round) fittingNodes(sid string) []string {
	return keep(r.onlineNodes, func(node string) bool { return r.fit(sid, node).Obstacle == "" })
}

// preferPromising narrows nodes of equal priority: in a recovery to those with room for the guest, and
// otherwise to those to which no move has failed. It keeps all if none is better.
func (r *round) preferPromising(sid string, nodes []string) []string {
	better := keep(nodes, func(node string) bool {
		if r.isRecovering(sid) {
			return !r.fit(sid, node).LacksRoom
		}
		return r.failedMoves[route{sid, node}].count == 0
	})
	if better == nil {
		return nodes
	}
	return better
}
