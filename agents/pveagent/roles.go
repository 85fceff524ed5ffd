package main

import (
	"maps"
	"slices"
)

// A role describes an agent to operators.
type role struct {
	plans bool   // it applies files, and so is asked for plans
	text  string // what it does; pveagent(8) lists it
	page  string // the manual that says more, as NAME SECTION
}

// roles has a row for each agent.
var roles = map[string]role{
	"access":             {true, "Replaces the key that signs tickets (priv/authkey.key and authkey.pub) once a day, on one of the nodes. The previous key stays in authkey.pub.old.", ""},
	"ceph":               {true, "Creates and runs the Ceph cluster that ceph/cluster.cfg describes: monitors, managers, OSDs, pools and file systems.", "etcpve-ceph 7"},
	"ceph-health":        {false, "Sends a notification when the health of the Ceph cluster changes, on one of the nodes.", "pveceph 1"},
	"certificate":        {true, "Renews the node's ACME certificate before it expires, for the domains in nodes/NODE/config.", "pvenode 1"},
	"datastores":         {false, "Serves the datastores that have the option serve to backup clients, on port 8007 of all addresses.", "storage.cfg 5"},
	"firewall":           {true, "Applies the rules in firewall/, sdn/firewall/ and nodes/NODE/host.fw to the packet filter of the node and its guests.", "pve-firewall 8"},
	"gitops":             {false, "Applies the commits of the git repository that gitops.cfg names, on one of the nodes, and reports local changes.", "etcpve-gitops 7"},
	"ha":                 {true, "Runs the CRM and the LRM of high availability for the resources in ha/.", "ha-manager 1"},
	"host":               {true, "Applies resolv.conf, hosts and timezone in nodes/NODE/ to the machine.", "etcpve-interfaces 5"},
	"jobs":               {true, "Starts the backup, pull and realm sync jobs of jobs.cfg and vzdump.cron when they are due.", "jobs.cfg 5"},
	"lxc":                {true, "Starts, stops and changes containers according to nodes/NODE/lxc/ and power/.", "pct.conf 5"},
	"network":            {true, "Applies nodes/NODE/interfaces and nic-names to the node's network, and rolls back a change that cuts the node off.", "etcpve-interfaces 5"},
	"qemu":               {true, "Starts, stops and changes virtual machines according to nodes/NODE/qemu-server/ and power/.", "qm.conf 5"},
	"remote-replication": {true, "Runs the jobs of remote-replication.cfg for the node's guests, and keeps a guest from starting after another cluster has taken it over.", "etcpve-remote-replication 7"},
	"replication":        {true, "Runs the jobs of replication.cfg for the node's guests, receives the copies of other guests, and activates a copy when its guest is recovered.", "pvesr 1"},
	"rest":               {false, "Serves the API and the web interface on port 8006 of all addresses, with the certificate nodes/NODE/pveproxy-ssl.pem, or else pve-ssl.pem.", ""},
	"sdn":                {true, "Sets up the node's part of the applied SDN configuration: VNets, NAT, DHCP and DNS servers, and routing daemons.", "etcpve-sdn 7"},
	"sdn-cluster":        {true, "Assigns the IP addresses of guests and gateways in SDN zones, registers them in external IPAM and DNS servers, and applies saved SDN changes if sdn-apply is auto.", "sdn.cfg 5"},
	"spice":              {false, "Runs the proxy on port 3128 by which SPICE clients such as remote-viewer reach the guests and shells of all nodes. The web interface and /api2/spiceconfig/nodes/NODE/qemu/VMID/spiceproxy provide the connection file.", ""},
	"statistics":         {false, "Samples the node and its storages, and keeps the round-robin files of the cluster.", "etcpve-statistics 7"},
	"storage":            {true, "Activates and deactivates the storages of storage.cfg, and reports their usage.", "storage.cfg 5"},
	"task":               {true, "Runs the tasks that files in nodes/NODE/tasks/ request.", "etcpve 7"},
	"transactions":       {false, "Asks the agents of all nodes for the plan of a transaction when .tx/NAME/.plan is read.", "etcpve-transactions 7"},
	"trash":              {true, "Moves the firewall files and memberships of deleted guests into the trash, and frees the entries that are older than trash-days.", "etcpve-trash 5"},
	"users":              {false, "Decides what the node's Unix users may do with the mounted files.", "pmxcfs 8"},
	"wishes":             {true, "Allocates the volumes and MAC addresses that a guest's file asks for, as in 'scsi1: local:32', and writes them into the file.", "etcpve 7"},
}

// planningAgents returns the sorted names of the agents that are asked for plans.
func planningAgents() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(roles)), func(name string) bool { return !roles[name].plans })
}
