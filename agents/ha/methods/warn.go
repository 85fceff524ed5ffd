package methods

import (
	"errors"
	"slices"
	"strings"

	"etcpve/agents/guest/placement"
	"etcpve/agents/ha"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// checkOtherNodes judges the other nodes for a service. A file that cannot be read costs only the warnings.
func (d domain) checkOtherNodes(sid string, way placement.Way) map[string]placement.Verdict {
	tree, verdicts := view.Of(d.Root), map[string]placement.Verdict{}
	id, _ := layout.ParseVMID(vmid(sid))
	g, _, e1 := tree.Locate(id)
	needs, e2 := placement.ReadNeeds(tree, g)
	jobs, e3 := replica.ReadJobs(tree)
	members, e4 := d.Members()
	if errors.Join(e1, e2, e3, e4) != nil {
		return nil
	}
	for _, j := range jobs.Of(id, g.Node, replica.Record{}) { // a new job has yet to make its copy
		needs.Copies = append(needs.Copies, j.Target)
	}
	for node := range members.Online {
		if node != g.Node {
			verdicts[node] = placement.Check(needs, node, placement.ReadNode(d.Root, node, sample.Node{}), way)
		}
	}
	return verdicts
}

// warnOfRecovery warns unless some other node is fit to recover a service.
func (d domain) warnOfRecovery(c *method.Call, sid string) {
	var reasons []string
	for node, v := range d.checkOtherNodes(sid, placement.Recovery) {
		against := slices.Concat(v.Obstacles, v.Warnings)
		if len(against) == 0 {
			return
		}
		reasons = append(reasons, node+" "+against[0])
	}
	if slices.Sort(reasons); reasons != nil {
		c.Warnf("warning: service '%s' may not survive the loss of its node: %s", sid, strings.Join(reasons, ", "))
	}
}

// warnOfReturn warns if a rule will take a service from a node again.
func (d domain) warnOfReturn(c *method.Call, sid, target string, constraints rules.Constraints, status ha.ManagerStatus) {
	configured, _ := d.Configured() // with mistakes come the resources
	place, _ := constraints.Affinity(sid)
	if configured[sid].Request != ha.WantStarted {
		return
	}
	isOnline := func(node string) bool { return status.Nodes[node] == ha.Online }
	if node := placement.FailbackTarget(place, target, configured[sid].Failback, isOnline); node != "" {
		c.Warnf("warning: HA will move service '%s' off node %s again, because a node affinity rule prefers node %s", sid, target, node)
	}
}

// isLRMStopped reports whether an operator has stopped pve-ha-lrm on a node.
func (d domain) isLRMStopped(node string) bool {
	lrm, err := d.LRM(node)
	return err == nil && bool(lrm.IsStopped)
}

// warnIfStuck warns that the master will not act on a request, because it has given up on the service or waits for its node.
func (d domain) warnIfStuck(c *method.Call, sid string, status ha.ManagerStatus) {
	s := status.Services[sid]
	if s == nil {
		return
	}
	if s.State == ha.Failed {
		c.Warnf("warning: service '%s' in error state, must be disabled and fixed first: ha-manager set %[1]s --state disabled", sid)
	}
	if status.WaitsForOfflineNode(sid) {
		c.Warnf("warning: service '%s' is frozen, and nothing happens until node %s is back; if it is dead, see 'A node is dead' in etcpve-troubleshooting(7)", sid, s.Node)
	} else if d.isLRMStopped(s.Node) {
		c.Warnf("warning: service '%s' is frozen, and nothing happens until pve-ha-lrm is started on node %s", sid, s.Node)
	}
}
