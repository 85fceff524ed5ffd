// Package pinning implements the pve-network-interface-pinning tool, which binds the names of
// network cards to their MAC addresses.
package pinning

import (
	"etcpve/agents/kit/method"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
)

// Name is that of the tool.
const Name = "pve-network-interface-pinning"

// New returns the tool for a node and its methods.
func New(node string, methods []method.Method) *cli.Tool {
	return tools.Face{Name: Name, Summary: "bind the names of network cards to their MAC addresses", Node: node, Methods: methods}.Tool()
}
