package checks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/guest/power"
	"etcpve/agents/ha"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/view"
)

// recoveryTime is how long the message about an offline node waits at most for HA, which needs three
// minutes if that node was its master.
const recoveryTime = 4 * time.Minute

// A memberCheck finds offline nodes, and follows their HA guests to other nodes.
type memberCheck struct {
	Options
	before  ha.ManagerStatus  // of the last round
	outages map[string]outage // by node
}

type outage struct {
	began    time.Time
	services []string // that HA had on the node
}

// look reports only the loss of quorum on a node that has none, because it cannot tell who has failed.
func (c *memberCheck) look(_ context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	online, outages := problem.OnlineNodes(s.Members), map[string]outage{}
	offline := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Members.Nodes)), func(node string) bool { return slices.Contains(online, node) })
	for _, node := range offline {
		o, isKnown := c.outages[node]
		if !isKnown {
			o.began = s.Now
		}
		o.services = slices.Concat(o.services, servicesOf(c.before, node), servicesOf(s.ha, node))
		o.services = slices.Compact(slices.Sorted(slices.Values(o.services)))
		outages[node], all = o, append(all, c.offlineNode(s, node, o))
	}
	if c.before, c.outages = s.ha, outages; s.HasQuorum() {
		return all, nil
	}
	if s.Members.DiskFull {
		p := problem.Problem{Condition: problem.ClusterFault, Node: c.Node, Object: "disk"}
		return append(all, found(p, "Node "+c.Node+" has no room for the cluster's database, and is read-only until space is freed in /var/lib/pve-cluster")), nil
	}
	p, text := problem.Problem{Condition: problem.QuorumLost}, "There is no quorum on "+strings.Join(online, ", ")
	if offline == nil || s.Members.Quorum().HasMajority() { // the network is just back
		return append(all, found(p, "There is no quorum on "+c.Node)), nil
	}
	if !slices.ContainsFunc(offline, func(node string) bool { return !s.isLeaving(node) }) {
		p.Silenced = problem.Shutdown
	}
	return append(all, found(p, text+", which cannot reach "+strings.Join(offline, ", "))), nil
}

func servicesOf(status ha.ManagerStatus, node string) []string {
	return slices.DeleteFunc(status.SIDs(), func(sid string) bool { return status.Services[sid].Node != node })
}

// offlineNode returns the one finding about a node and its guests that should run.
func (c *memberCheck) offlineNode(s *Snapshot, node string, o outage) problem.Finding {
	f, isLeaving := found(s.ofNode(problem.NodeOffline, node, ""), "Node "+node+" is offline"), s.isLeaving(node)
	if f.Unknown = !s.HasQuorum(); isLeaving {
		f.Text += " after a shutdown or reboot"
	}
	requests, _ := view.Of(c.Tree).HA() // the check of HA resources reports the error
	var recovered, down []string
	for _, sid := range o.services {
		service := s.ha.Services[sid]
		if request, _ := ha.ParseRequest(requests[sid]); service == nil || request != ha.WantStarted {
			continue
		}
		runs := service.State == ha.Started && bool(service.Running) || service.State.Moving()
		if runs && service.Node != node {
			recovered = append(recovered, sid+" on "+service.Node)
			continue
		}
		down = append(down, sid)
		isUnderWay := !service.State.Idle() && service.State != ha.Recovery && s.ha.Disarm == nil
		f.IsUnfolding = f.IsUnfolding || isUnderWay && s.Now.Sub(o.began).Abs() < recoveryTime
	}
	if down != nil {
		f.Text += "; HA has not recovered " + strings.Join(down, ", ")
	}
	if recovered != nil {
		f.Text += "; HA has recovered " + strings.Join(recovered, ", ")
	}
	if isLeaving {
		return f
	}
	unmanaged := c.unmanagedGuests(s, node, requests)
	if unmanaged != nil {
		f.Text += fmt.Sprintf("; outside HA it ran %s, which 'pvenode recover %s' brings back", strings.Join(unmanaged, ", "), node)
	}
	if len(down)+len(recovered)+len(unmanaged) > 0 {
		f.Silenced = "" // no maintenance explains that
	}
	return f
}

// unmanagedGuests returns the guests of a node that should run, and that HA does not recover.
func (c *memberCheck) unmanagedGuests(s *Snapshot, node string, services resources.Services) (sids []string) {
	for _, vmid := range slices.Sorted(maps.Keys(s.Guests)) {
		g := s.Guests[vmid]
		if sid := resources.ID(g.Kind, vmid); g.Node == node && !services.Managed(sid) && power.IsOn(c.Tree, vmid) {
			sids = append(sids, sid)
		}
	}
	return sids
}
