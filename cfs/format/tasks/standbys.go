package tasks

import "etcpve/cfs/format/schema"

// standbyTypes are the types for guests that are replicated between two clusters.
func standbyTypes() []Type {
	switchKeys := func(force string) schema.Keys {
		return schema.Keys{
			"force":   schema.Bool().Else(0).Help(force),
			"start":   schema.Bool().Else(1).Help("Start the guest in the cluster that takes it over."),
			"timeout": schema.Integer().Min(0).Max(3600).Else(180).Help("Seconds to wait for a clean shutdown before the guest is stopped forcibly."),
		}
	}
	return []Type{
		{Name: "replicate", Text: "Run the job that replicates a guest between this cluster and another one.", ID: guestID()},
		{Name: "failover", Text: "Make the standby of a replicated guest the live guest.", ID: guestID(),
			Keys: switchKeys("Fail over although the source cluster still reports the guest as live. The source then stops the guest, and keeps its volumes.")},
		{Name: "failback", Text: "Bring a guest back to the cluster that has its replication job.", ID: guestID(),
			Keys: switchKeys("Use this cluster's copy if the other cluster is unreachable or has lost the guest. If the guest is live in both, stop it there.")},
		{Name: "standbytest", Text: "Start a disconnected clone of a standby.", ID: guestID(), UndoneBy: "qmdestroy vzdestroy", Keys: schema.Keys{
			"newid":   VMID().Must().Help("VMID of the test guest."),
			"storage": schema.Named("pve-storage-id").Help("Storage for the volumes of the test guest. By default they stay on the storages of the standby."),
			"bridge":  schema.Named("pve-bridge-id").Help("An isolated bridge or VNet for all network devices of the test guest. By default they are disconnected."),
		}},
		{Name: "standbydestroy", Text: "Destroy a standby with its volumes.", ID: guestID()},
	}
}
