// Package packetmark assigns the bits of a packet's mark that etcpve uses. The others are left to the administrator.
package packetmark

// Accepted is how a chain of the firewall tells its caller that it accepts a packet, as value and mask. A routed
// packet leaves the firewall with it only if a FORWARD rule of the node or the cluster has accepted it.
const Accepted = "0x80000000/0x80000000"

// NotAccepted clears Accepted.
const NotAccepted = "0x00000000/0x80000000"

// The bits that the firewall sets anew on each bridge.
const (
	Tagged     = 0x40000000 // the frame has a VLAN tag, and is not for the node
	Unreadable = 0x20000000 // iptables will not see what is behind its tags
)
