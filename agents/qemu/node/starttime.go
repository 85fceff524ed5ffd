package node

import (
	"time"

	"etcpve/agents/guest/power"
	"etcpve/cfs/layout"
)

// StartTimeout is how long a VM of this node may take to start.
func (p Node) StartTimeout(vmid uint32) time.Duration {
	return power.StartTimeoutOf(p.Tree, layout.Guest{VMID: vmid, Node: p.Node, Kind: layout.QEMU})
}
