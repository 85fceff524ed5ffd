package maintenance

import (
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/maintenance/plan"
)

// The lines with which a node's agents tell the other nodes whether guests can come.
const (
	shutdownKey    = "shutdown"
	bridgeKey      = "bridge"
	bridgeCountKey = "bridges" // shows that the list is there, and complete
)

// Offer returns those lines. They belong at the end of the status that Options.AgentsStatus reads.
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

// readOffer completes the description of a node. Release 27571de9 publishes no such status.
func readOffer(status reconcile.Document, n *plan.Node) {
	switch {
	case status.Value("reason") != "": // pmxcfs adds one when the process has ended
		n.Unavailable = "has no agents running"
	case status.Value(shutdownKey) != "":
		n.Unavailable = "is shutting down"
	}
	n.Bridges = status.Values(bridgeKey)
	n.ListsBridges = status.Value(bridgeCountKey) == strconv.Itoa(len(n.Bridges))
}
