package placement

import (
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

// The lines with which a node's agents tell the other nodes whether guests can come.
const (
	shutdownKey    = "shutdown"
	bridgeKey      = "bridge"
	bridgeCountKey = "bridges" // shows that the list is there, and complete
)

// Offer returns those lines. They belong at the end of the status of the process "agents".
func Offer(isShuttingDown bool) (lines []reconcile.Line) {
	if isShuttingDown {
		lines = append(lines, reconcile.Line{Key: shutdownKey, Value: "begun"})
	}
	links, err := netlink.LinkList()
	if err != nil { // the bridges are then unknown
		return lines
	}
	var bridges []reconcile.Line
	for _, l := range links {
		// With its datapath in user space, a bridge of Open vSwitch is a tap device.
		name, mayBeBridge := l.Attrs().Name, l.Type() == "bridge" || l.Type() == "openvswitch" || l.Type() == "tuntap"
		if mayBeBridge && !strings.HasPrefix(name, "fwbr") && !strings.HasPrefix(name, "tap") {
			bridges = append(bridges, reconcile.Line{Key: bridgeKey, Value: name})
		}
	}
	return append(append(lines, reconcile.Line{Key: bridgeCountKey, Value: strconv.Itoa(len(bridges))}), bridges...)
}

// A Node is what a node has reported of itself. Figures that it has not reported are 0.
type Node struct {
	Unavailable  string // why it should get no guests now; "" if it may
	CPUs         int
	Memory, Free int64 // bytes; the cache of ZFS counts as free, because it shrinks on demand

	InactiveStorages []string
	Bridges          []string
	ListsBridges     bool // if not, it may have any
}

// ReadNode describes a node by its statuses and its newest sample.
func ReadNode(tree pvefs.Tree, name string, s sample.Node) Node {
	n := Node{CPUs: int(s.CPUs.Number()), Memory: int64(s.Memory.Number()), Free: int64(s.MemoryFree.Number() + s.ARC.Number())}
	n.InactiveStorages = InactiveStorages(reconcile.Read(tree, "nodes/"+name+"/"+storage.File))
	offer := reconcile.Read(tree, "nodes/"+name+"/process-agents")
	switch {
	case offer.Value("reason") != "": // pmxcfs adds one when the process has ended
		n.Unavailable = "has no agents running"
	case offer.Value(shutdownKey) != "":
		n.Unavailable = "is shutting down"
	}
	n.Bridges = offer.Values(bridgeKey)
	n.ListsBridges = offer.Value(bridgeCountKey) == strconv.Itoa(len(n.Bridges))
	return n
}

// InactiveStorages returns the storages that a node's status of storage.cfg calls inactive.
func InactiveStorages(status reconcile.Document) (ids []string) {
	for _, line := range status.Lines() {
		if id, isStorage := strings.CutPrefix(line.Key, "storage "); isStorage && line.Value == "inactive" {
			ids = append(ids, id)
		}
	}
	return ids
}
