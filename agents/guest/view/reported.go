package view

import (
	"cmp"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/tunnel"
)

// Unknown is the status of a guest whose node does not report on it.
const Unknown = "unknown"

// Reachability reports whether this is another node of a cluster, and if so whether it is online.
func (n Node) Reachability() (peer, online bool) {
	m, _ := tunnel.ReadMembers(n.Tree) // unreadable while pmxcfs restarts, and so is the status
	return m.Cluster && n.Name != m.Self, m.Nodes[n.Name].Online
}

// Reported returns the status of a guest of another node, with the report that it is from.
func (n Node) Reported(vmid uint32) (status string, report reconcile.Document) {
	report = reconcile.Read(n.Tree, n.Path(vmid))
	switch peer, online := n.Reachability(); {
	case !peer:
		return cmp.Or(report.Value("guest"), "stopped"), report
	case !online:
		return Unknown, reconcile.Document{}
	}
	return cmp.Or(report.Value("guest"), Unknown), report
}
