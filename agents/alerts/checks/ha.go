package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/ha"
	hafiles "etcpve/agents/ha/files"
	hanode "etcpve/agents/ha/node"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func ofService(condition, sid string, service *ha.Service) problem.Problem {
	_, number, _ := strings.Cut(sid, ":")
	vmid, _ := layout.ParseVMID(number)
	return problem.Problem{Condition: condition, Node: service.Node, VMID: vmid, Object: sid}
}

// whyHAIsInactive says why HA would recover no guest now, or "".
func (s *Snapshot) whyHAIsInactive() string {
	switch {
	case s.ha.Disarm != nil:
		return "HA is disarmed"
	case len(s.ha.Services) > 0 && s.ha.Master != "" && s.HasQuorum() && ha.IsSilent(s.ha.Timestamp, s.Now):
		return "HA has no master"
	}
	return ""
}

// haResources finds the HA guests of all nodes that should run and do not.
func (o Options) haResources(_ context.Context, s *Snapshot) (all []problem.Finding, err error) {
	inactive, tree := s.whyHAIsInactive(), view.Of(o.Tree)
	if inactive != "" {
		all = append(all, found(problem.Problem{Condition: problem.HAInactive}, inactive))
	}
	for sid, service := range s.ha.Services {
		name, down := fmt.Sprintf("The HA resource %s on node %s", sid, service.Node), ofService(problem.HAGuestDown, sid, service)
		isStarting := service.State == ha.Started && !bool(service.Running)
		switch {
		case service.State == ha.Failed:
			all = append(all, found(ofService(problem.HAError, sid, service), strings.TrimSuffix(name+" is in the state error: "+service.Reason, ": ")))
		case !isStarting && service.State != ha.Recovery:
		case inactive != "" || !s.HasQuorum():
			all = append(all, unknown(down))
		default:
			requests, e := tree.HA()
			if request, _ := ha.ParseRequest(requests[sid]); request == ha.WantStarted && !s.isRunning(down.VMID) {
				all = append(all, found(down, name+" should run and does not: "+o.whyDown(sid, service)))
			}
			err = cmp.Or(err, e)
		}
	}
	all = append(all, o.stoppedManagers(s, tree)...)
	frozen, e := s.frozenResources(tree, inactive == "" && s.HasQuorum())
	return append(all, frozen...), errors.Join(err, e, s.haErr)
}

// stoppedManagers finds the online nodes on which an operator has stopped pve-ha-lrm or pve-ha-crm.
func (o Options) stoppedManagers(s *Snapshot, tree *view.View) (all []problem.Finding) {
	if requests, err := tree.HA(); err == nil && len(requests) == 0 {
		return nil
	}
	nodes := map[string]members.Node{o.Node: {Online: true}} // a single node is not its own member
	maps.Copy(nodes, s.Members.Nodes)
	for node, member := range nodes {
		lrm, err := hafiles.Tree{Root: o.Tree}.LRM(node)
		if err != nil || !member.Online {
			continue
		}
		if lrm.IsStopped {
			all = append(all, found(problem.Problem{Condition: problem.HAStopped, Node: node, Object: "pve-ha-lrm"},
				"pve-ha-lrm is stopped on node "+node+": its HA guests are neither restarted nor recovered, and it takes no others"))
		}
		if lrm.IsCRMStopped {
			all = append(all, found(problem.Problem{Condition: problem.HAStopped, Node: node, Object: "pve-ha-crm"},
				"pve-ha-crm is stopped on node "+node+": it cannot be the HA master"))
		}
	}
	return all
}

// frozenResources finds the HA guests that should run and wait for an offline node. Each node is one problem.
func (s *Snapshot) frozenResources(tree *view.View, isStatusCurrent bool) (all []problem.Finding, _ error) {
	waiting := map[string][]string{}
	for _, sid := range slices.DeleteFunc(s.ha.SIDs(), func(sid string) bool { return !s.ha.WaitsForOfflineNode(sid) }) {
		requests, err := tree.HA()
		if err != nil {
			return nil, err
		}
		if request, _ := ha.ParseRequest(requests[sid]); request == ha.WantStarted {
			node := s.ha.Services[sid].Node
			waiting[node] = append(waiting[node], sid)
		}
	}
	for node, sids := range waiting {
		f := found(s.ofNode(problem.HAGuestDown, node, "frozen"), fmt.Sprintf("HA resources are frozen until node %s is back, and are not recovered: %s", node, strings.Join(sids, ", ")))
		f.Unknown = !isStatusCurrent
		all = append(all, f)
	}
	return all, nil
}

// isRunning reports whether some node has seen a guest run a moment ago.
func (s *Snapshot) isRunning(vmid uint32) bool {
	g := s.Samples.Guests[vmid]
	return g.Up() && s.Now.Sub(g.Time) < staleSample
}

func (o Options) whyDown(sid string, service *ha.Service) string {
	if service.State == ha.Recovery {
		verdict := reconcile.Read(o.Tree, hafiles.Resources).Value(sid)
		if _, reasons, hasReasons := strings.Cut(verdict, "; "); hasReasons {
			return "no node can take it; " + reasons
		}
		return "no node can take it"
	}
	if lrm, err := (hafiles.Tree{Root: o.Tree}).LRM(service.Node); err == nil && lrm.State == ha.LRMWait {
		return "the node cannot get its HA lock or arm its watchdog"
	}
	return "its start has not finished"
}

// haProtection finds the HA guests of this node that would not survive its loss. A cause that concerns
// all of them is one problem.
func (o Options) haProtection(_ context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	if !s.Members.Cluster || len(s.ha.Services) == 0 {
		return nil, s.haErr
	}
	if why := s.whyHAIsInactive(); why != "" {
		return append(all, found(problem.Problem{Condition: problem.HAUnprotected}, "No HA guest would survive the loss of its node: "+why)), nil
	}
	if s.ha.ActiveOn(o.Node) == 0 {
		return nil, nil
	}
	isAnyAway := slices.ContainsFunc(slices.Collect(maps.Keys(s.Members.Nodes)), s.isAway)
	if !s.othersKeepQuorum() {
		return append(all, found(problem.Problem{Condition: problem.HAUnprotected, Object: "quorum"}, "HA guests would not survive the loss of their node: the other nodes would have no quorum; add a witness or another node")), nil
	}
	recoveries, err := hanode.PlanRecovery(o.Tree, []string{o.Node})
	for sid, r := range recoveries {
		if service := s.ha.Services[sid]; service != nil && service.State == ha.Started {
			all = append(all, s.judgeRecovery(ofService(problem.HAUnprotected, sid, service), r, isAnyAway)...)
		}
	}
	return all, err
}

// judgeRecovery lists what follows from an absent node, and sends no message about it. That has an
// ID of its own, so that the time until a message begins afterwards.
func (s *Snapshot) judgeRecovery(p problem.Problem, r hanode.Recovery, isAnyAway bool) []problem.Finding {
	text := fmt.Sprintf("The HA resource %s would not survive the loss of node %s: %s", p.Object, p.Node, r.Obstacle)
	switch {
	case r.Warnings != nil:
		text = fmt.Sprintf("The HA resource %s may not survive the loss of node %s: %s %s", p.Object, p.Node, r.Target, firstOf(r.Warnings))
	case r.Target != "":
		return nil
	}
	if !isAnyAway {
		return []problem.Finding{found(p, text)}
	}
	temporary := p
	temporary.Object, temporary.Silenced = "temporary", problem.Maintenance
	return []problem.Finding{unknown(p), found(temporary, text)}
}

// watchdog reports a reset that did not happen.
func (o Options) watchdog(context.Context, *Snapshot) (all []problem.Finding, _ error) {
	for _, text := range reconcile.Read(o.Tree, hafiles.LRMStatus(o.Node)).Values("warning") {
		all = append(all, found(problem.Problem{Condition: problem.WatchdogFailed, Node: o.Node}, "On node "+o.Node+", "+text))
	}
	return all, nil
}
