package sdn

// GuestSetPrefix stands before the VMID in the name of the IP set of a guest's addresses.
const GuestSetPrefix = "guest-ipam-"

// VRF returns the name of the VRF of an EVPN zone.
func VRF(zone string) string { return "vrf_" + zone }

// ZonePath returns the path of a zone in access control lists.
func ZonePath(zone string) string { return "/sdn/zones/" + zone }

// VNetPath returns the path of a VNet or bridge in access control lists.
func VNetPath(zone, vnet string) string { return ZonePath(zone) + "/" + vnet }
