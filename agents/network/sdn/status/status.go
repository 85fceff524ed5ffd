// Package status defines how a node reports the state of its zones and VNets, in its status
// document about sdn/.running-config, and reads that back.
package status

import (
	"slices"
	"strings"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout/pvefs"
)

// The states of a zone or VNet on a node, as the API calls them.
const (
	Available = "available"
	Pending   = "pending" // the node has not applied the current configuration
	Error     = "error"
)

// A State is that of a zone or VNet.
type State struct{ Name, Reason string }

// Line returns the line of a status document for an object such as "zone z1". The agent writes one
// for each zone, but only for those VNets that are not available, because there can be thousands.
func (s State) Line(object string) reconcile.Line {
	return reconcile.Line{Key: object, Value: strings.TrimSuffix(s.Name+": "+s.Reason, ": ")}
}

// A Node is what one node has reported.
type Node struct {
	IsStopped bool // its agent has ended

	document  reconcile.Document
	isCurrent bool
}

// Read returns the report of a node.
func Read(tree pvefs.Tree, node string) Node {
	applied, _ := tree.ReadFile(sdn.RunningFile) // no report is about a file that cannot be read
	return ReadFor(tree, node, applied)
}

// ReadFor is Read for a caller that has the applied configuration.
func ReadFor(tree pvefs.Tree, node string, applied []byte) Node {
	d := reconcile.Read(tree, "nodes/"+node+"/"+sdn.RunningFile)
	return Node{IsStopped: d.State == reconcile.Unknown, document: d, isCurrent: d.IsOf(applied)}
}

// Zone returns the state of a zone that is on the node.
func (n Node) Zone(id string) State { return n.stateOf("zone "+id, Pending) }

// ExplainedZone is Zone, but a zone that fails because of one of its VNets has the reason of that VNet.
func (n Node) ExplainedZone(id string, vnets []sdn.VNet) State {
	zone := n.Zone(id)
	if zone.Name != Error || zone.Reason != "" {
		return zone
	}
	for _, v := range vnets {
		if v.Zone != id {
			continue
		}
		if state := n.VNet(v.ID); state.Name == Error {
			return state
		}
	}
	return zone
}

// Fabric returns the state of a fabric that has the node. Available says that it is set up, not that it has neighbors.
func (n Node) Fabric(id string) State { return n.stateOf("fabric "+id, Pending) }

// VNet returns the state of a VNet that is on the node.
func (n Node) VNet(id string) State {
	if !slices.ContainsFunc(n.document.Lines(), func(l reconcile.Line) bool { return strings.HasPrefix(l.Key, "zone ") }) {
		return n.stateOf("vnet "+id, Pending)
	}
	if n.document.Value("omitted") != "" {
		return n.stateOf("vnet "+id, Error)
	}
	return n.stateOf("vnet "+id, Available)
}

func (n Node) stateOf(object, unlisted string) State {
	if !n.isCurrent {
		return State{Pending, "the node has not applied the current configuration"}
	}
	name, reason, _ := strings.Cut(n.document.Value(object), ": ")
	switch {
	case name != "":
		return State{name, reason}
	case unlisted == Available:
		return State{Name: Available}
	}
	return State{unlisted, "see the status of " + sdn.RunningFile}
}
