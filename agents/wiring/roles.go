package wiring

import (
	"maps"
	"slices"
)

// A process is a group of agents that fail together. The units, "make run" and the lab all use these.
type process string

// The processes.
const (
	watchdogProcess    process = "watchdog"
	haProcess          process = "ha"
	replicationProcess process = "replication" // the writes of synchronously replicated VMs pass through it
	apiProcess         process = "api"
	proxyProcess       process = "proxy"
	agentsProcess      process = "agents"
)

// needs names the agent without which another one does nothing.
var needs = map[string]string{"ha": "watchdog", "rest": "proxy", "spice": "proxy", "datastores": "proxy", "ceph-health": "alerts", "alerts": "backups"}

// A role says where an agent runs, and describes it to operators.
type role struct {
	process process
	plans   bool   // it applies files, and so is asked for plans
	text    string // what it does; pveagent(8) lists it
	page    string // the manual that says more, as NAME SECTION
}

// roles has a row for each agent.
var roles = map[string]role{
	"access":             {agentsProcess, true, "Replaces the key that signs tickets (priv/authkey.key and authkey.pub) once a day, on one of the nodes. The previous key stays in authkey.pub.old. Also once a day, it blocks the users who have left their LDAP or Active Directory server.", "domains.cfg 5"},
	"alerts":             {agentsProcess, false, "Keeps the node's part of the list of problems, sends the alerts of alerts.cfg, retries failed notifications, and forwards root's mail.", "etcpve-alerts 7"},
	"backups":            {agentsProcess, false, "Lists the backups on the node's storages, and publishes the newest of each guest for the backup report, the metrics and the alerts.", "etcpve-backup 7"},
	"ceph":               {agentsProcess, true, "Creates and runs the Ceph cluster that ceph/cluster.cfg describes: monitors, managers, OSDs, pools and file systems.", "etcpve-ceph 7"},
	"ceph-health":        {agentsProcess, false, "Starts the agent alerts, which notifies of Ceph's health checks.", "pveceph 1"},
	"certificate":        {agentsProcess, true, "Renews the node's ACME certificate before it expires, for the domains in nodes/NODE/config.", "pvenode 1"},
	"datastores":         {apiProcess, false, "Serves the datastores that have the option serve to backup clients, on port 8007 of all addresses.", "storage.cfg 5"},
	"firewall":           {agentsProcess, true, "Applies the rules in firewall/, sdn/firewall/ and nodes/NODE/host.fw to the packet filter of the node and its guests.", "pve-firewall 8"},
	"gitops":             {agentsProcess, false, "Applies the commits of the git repository that gitops.cfg names, on one of the nodes, and reports local changes.", "etcpve-gitops 7"},
	"ha":                 {haProcess, true, "Runs the CRM and the LRM of high availability for the resources in ha/.", "ha-manager 1"},
	"host":               {agentsProcess, true, "Applies resolv.conf, hosts and timezone in nodes/NODE/ to the machine.", "etcpve-interfaces 5"},
	"jobs":               {agentsProcess, true, "Starts the jobs of jobs.cfg and vzdump.cron when they are due.", "jobs.cfg 5"},
	"lxc":                {agentsProcess, true, "Starts, stops and changes containers according to nodes/NODE/lxc/ and power/.", "pct.conf 5"},
	"maintenance":        {agentsProcess, true, "Drains the node, takes its turn in a rolling update, and balances guests, according to maintenance.cfg.", "etcpve-maintenance 7"},
	"multipath":          {agentsProcess, true, "Applies multipath.cfg and multipath-overrides.conf to the node, and reports the paths to its LUNs.", "etcpve-san 7"},
	"network":            {agentsProcess, true, "Applies nodes/NODE/interfaces and nic-names to the node's network, and rolls back a change that cuts the node off.", "etcpve-interfaces 5"},
	"proxy":              {proxyProcess, false, "Accepts the connections to the ports 8006, 8007 and 3128 as the user www-data, decrypts them, and relays them to the agents rest, datastores and spice.", "etcpve-security 7"},
	"qemu":               {agentsProcess, true, "Starts, stops and changes virtual machines according to nodes/NODE/qemu-server/ and power/.", "qm.conf 5"},
	"quota":              {agentsProcess, false, "Records the sizes of the volumes in pools that have a quota, and the cores and memory that their guests run with.", "etcpve-self-service 7"},
	"remote-replication": {replicationProcess, true, "Runs the jobs of remote-replication.cfg for the node's guests, and keeps a guest from starting after another cluster has taken it over.", "etcpve-remote-replication 7"},
	"replication":        {replicationProcess, true, "Runs the jobs of replication.cfg for the node's guests, receives the copies of other guests, and activates a copy when its guest is recovered.", "pvesr 1"},
	"rest":               {apiProcess, false, "Serves the API and the web interface on port 8006, with the certificate nodes/NODE/pveproxy-ssl.pem, or else pve-ssl.pem.", ""},
	"sdn":                {agentsProcess, true, "Sets up the node's part of the applied SDN configuration: VNets, NAT, DHCP and DNS servers, and routing daemons.", "etcpve-sdn 7"},
	"sdn-cluster":        {agentsProcess, true, "Assigns the IP addresses of guests and gateways in SDN zones, registers them in external IPAM and DNS servers, and applies saved SDN changes if sdn-apply is auto.", "sdn.cfg 5"},
	"spice":              {apiProcess, false, "Runs the proxy on port 3128 by which SPICE clients such as remote-viewer reach the guests and shells of all nodes. The web interface and /api2/spiceconfig/nodes/NODE/qemu/VMID/spiceproxy provide the connection file.", ""},
	"statistics":         {agentsProcess, false, "Samples the node and its storages, and keeps the round-robin files of the cluster.", "etcpve-statistics 7"},
	"storage":            {agentsProcess, true, "Activates and deactivates the storages of storage.cfg, and reports their usage.", "storage.cfg 5"},
	"task":               {agentsProcess, true, "Runs the tasks that files in nodes/NODE/tasks/ request.", "etcpve 7"},
	"transactions":       {agentsProcess, false, "Asks the agents of all nodes for the plan of a transaction when .tx/NAME/.plan is read.", "etcpve-transactions 7"},
	"trash":              {agentsProcess, true, "Moves the firewall files and memberships of deleted guests into the trash, and frees the entries that are older than trash-days.", "etcpve-trash 5"},
	"users":              {agentsProcess, false, "Decides what the node's Unix users may do with the mounted files.", "pmxcfs 8"},
	"watchdog":           {watchdogProcess, false, "Feeds the watchdog device while the agent ha is active and renews its locks.", "etcpve-ha 7"},
	"wishes":             {agentsProcess, true, "Allocates the volumes and MAC addresses that a guest's file asks for, as in 'scsi1: local:32', and writes them into the file.", "etcpve 7"},
}

// planningAgents returns the sorted names of the agents that are asked for plans.
func planningAgents() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(roles)), func(name string) bool { return !roles[name].plans })
}

// byProcess adds to some agents those that they need, and groups them.
func byProcess(names []string) map[process][]string {
	groups := map[process][]string{}
	for _, name := range slices.Sorted(maps.Keys(roles)) {
		isNeeded := slices.ContainsFunc(names, func(other string) bool { return needs[other] == name })
		if isNeeded || slices.Contains(names, name) {
			groups[roles[name].process] = append(groups[roles[name].process], name)
		}
	}
	return groups
}

// allProcesses returns the agents of each process.
func allProcesses() map[process][]string { return byProcess(slices.Collect(maps.Keys(roles))) }
