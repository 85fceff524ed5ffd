package definitions

import (
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// RemoteReplicationFile is the path of RemoteReplication.
const RemoteReplicationFile = "remote-replication.cfg"

// RemoteReplication is remote-replication.cfg: guests that have a standby copy in another cluster.
var RemoteReplication = &section.Definition{
	StopsAt: section.OnlyKeys("target-vmid", "unreachable"),
	ID:      matches(`[1-9][0-9]{2,8}`),
	Base: schema.Keys{
		"comment":       text(4096).Help("Free-form comment."),
		"disable":       boolean().Help("Do not run the job on its schedule. The other cluster is still asked before the guest starts. The default is 0."),
		"rate":          number(1).Help("Bandwidth limit of the job, in MB/s."),
		"remote":        named("pve-configid").Help("Name of the other cluster, as given to 'pvesr remote add'."),
		"remove_job":    oneOf("local full").Help("Remove the job: with full its copy is deleted, and with local the copy is kept."),
		"schedule":      length(0, 128, named("pve-calendar-event")).Help("Schedule of the replication job, as a calendar event. The default is */15, every 15 minutes."),
		"start-wait":    integer(0, 3600).Help("Seconds for which the other cluster must have been unreachable before the option unreachable applies. The default is 30."),
		"target-bridge": named("bridge-pair-list").Help("Bridges in the other cluster: SOURCE:TARGET pairs, or a single bridge for all remaining interfaces. By default the names stay the same."),
		"target-storage": named("storage-pair-list").Help(
			"Storages in the other cluster: SOURCE:TARGET pairs, or a single storage for all remaining volumes. By default the IDs stay the same."),
		"target-vmid": integer(100, 999999999).Help("VMID of the standby in the other cluster. The default is the guest's own."),
		"unreachable": oneOf("start wait").Help(
			"Whether the guest may start while the other cluster cannot tell if it has taken over: start risks that the guest runs in both clusters, and wait keeps it stopped. A new job must state it."),
		"verify-days": integer(0, 3650).Help("Days after which a run compares the whole standby with the guest's volumes, or 0 for never. The default is 7."),
	},
	Types: kinds(map[string]string{
		"guest": "comment? disable? rate? remote remove_job? schedule? start-wait? target-bridge? target-storage? target-vmid? unreachable? verify-days?",
	}),
}
