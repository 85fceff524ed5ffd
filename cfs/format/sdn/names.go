package sdn

import "strings"

// GuestSetPrefix stands before the VMID in the name of the IP set of a guest's addresses.
const GuestSetPrefix = "guest-ipam-"

// VRF returns the name of the VRF of an EVPN zone.
func VRF(zone string) string { return "vrf_" + zone }

// ZonePath returns the path of a zone in access control lists.
func ZonePath(zone string) string { return "/sdn/zones/" + zone }

// VNetPath returns the path of a VNet or bridge in access control lists.
func VNetPath(zone, vnet string) string { return ZonePath(zone) + "/" + vnet }

// IsDiscoveryName reports whether clients look a host name up by themselves, to find their proxy
// or their IPv6 router. A guest with such a name gets no DNS record.
func IsDiscoveryName(hostname string) bool {
	label, _, _ := strings.Cut(strings.ToLower(hostname), ".")
	return label == "wpad" || label == "isatap"
}
