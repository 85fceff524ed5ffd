package tasks

import (
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// forGuests completes rows whose id is a VMID. Each of their handlers honors skiplock.
func forGuests(types ...Type) []Type {
	for i := range types {
		types[i].ID = guestID()
		types[i].Extra = schema.Keys{"skiplock": SkipLock()}.With(types[i].Extra)
	}
	return types
}

// guestTypes are the types that VMs and containers have under one name.
func guestTypes() []Type {
	disks := slices.Concat(Drives(layout.QEMU), Drives(layout.LXC))
	return forGuests(
		Type{Name: "resize", Text: "Grow a disk of a VM or a volume of a container.", Keys: ResizeKeys(layout.QEMU),
			Extra: schema.Keys{"disk": schema.Choice(disks...).Must().Says("Key of the disk.")}},
		Type{Name: "hastart", Text: "Ask HA to start a guest that it manages.", UndoneBy: "hastop"},
		Type{Name: "hastop", Text: "Ask HA to stop a guest that it manages.", UndoneBy: "hastart",
			Extra: schema.Keys{"timeout": schema.Integer().Min(0).Else(0).Says("Seconds to wait for a clean shutdown.")}},
		Type{Name: "hamigrate", Text: "Ask HA to migrate a guest that it manages.", UndoneBy: "hamigrate qmtunnel vztunnel", Extra: schema.Keys{"target": targetNode()}},
	)
}

func targetNode() *schema.Property { return schema.Named("pve-node").Must().Says("The node.") }

// ResizeKeys returns the parameters of the method that grows a disk of a kind of guest.
func ResizeKeys(kind layout.Kind) schema.Keys {
	keys := schema.Keys{
		"disk":   schema.Choice(Drives(kind)...).Must().Says("Key of the disk."),
		"size":   schema.Matching(`\+?\d+(\.\d+)?[KMGT]?`).Must().Says("New size, or +SIZE to be added."),
		"digest": digest(),
	}
	if kind == layout.QEMU {
		keys["skiplock"] = SkipLock()
	}
	return keys
}

func stopKeys() schema.Keys {
	return schema.Keys{
		"skiplock":          SkipLock(),
		"overrule-shutdown": schema.Truth().Else(0).Says("Stop the tasks that wait for the guest to shut down first."),
	}
}

func shutdownKeys() schema.Keys {
	return schema.Keys{"timeout": timeout(), "forceStop": schema.Truth().Else(0).Says("End the guest at once when the time is over.")}
}

// fromFile marks a change that the agent asks for, to complete lines of the guest's own file.
func fromFile() schema.Keys { return internal("from-file") }

func changeKeys(kind layout.Kind) schema.Keys {
	return Settable(kind).With(schema.Keys{
		"delete": schema.Named("pve-configid-list").Says("Settings to remove. A disk becomes unused; an unused one is removed with its data."),
		"revert": schema.Named("pve-configid-list").Says("Pending changes to take back."),
		"digest": digest(),
	})
}

func createKeys(kind layout.Kind) schema.Keys {
	return Settable(kind).With(schema.Keys{
		"start":      schema.Truth().Else(0).Says("Start it too."),
		"bwlimit":    bandwidth(kind),
		"pool":       pool(),
		"ha-managed": schema.Truth().Else(0).Says("Have HA look after it."),
	})
}

func destroyKeys() schema.Keys {
	return schema.Keys{
		"purge":                      schema.Truth().Says("Take it out of HA and of backup jobs."),
		"destroy-unreferenced-disks": schema.Truth().Says("Remove volumes of this VMID that the configuration does not name."),
	}
}

func cloneKeys(kind layout.Kind) schema.Keys {
	return schema.Keys{
		"newid":       VMID().Must().Says("VMID of the clone."),
		"description": schema.Text().Says("Description of the clone."),
		"snapname":    SnapshotName().Says("Clone this snapshot."),
		"full":        schema.Truth().Says("Copy all disks."),
		"storage":     storageID("Storage of the copies."),
		"pool":        pool(),
		"target":      schema.Named("pve-node").Says("Node of the clone, if all its disks are shared."),
		"bwlimit":     bandwidth(kind),
	}
}

// snapshotTypes are the rows about snapshots, for the prefix qm or vz.
func snapshotTypes(prefix string, own schema.Keys) []Type {
	name := schema.Keys{"snapname": SnapshotName().Must()}
	return []Type{
		{Name: prefix + "snapshot", Text: "Create a snapshot.", UndoneBy: prefix + "delsnapshot",
			Keys: name.With(own).With(schema.Keys{"description": schema.Text().Says("A comment.")})},
		{Name: prefix + "delsnapshot", Text: "Delete a snapshot.", UndoneBy: prefix + "snapshot",
			Keys: name.With(schema.Keys{"force": schema.Truth().Says("Remove it from the configuration even if that of a disk fails.")})},
		{Name: prefix + "rollback", Text: "Roll back to a snapshot.", UndoneBy: prefix + "start " + prefix + "snapshot",
			Keys: name.With(schema.Keys{"start": schema.Truth().Says("Start it afterwards.")})},
	}
}

func migrateKeys(kind layout.Kind) schema.Keys {
	keys := schema.Keys{"online": schema.Truth().Says("Move it while it runs."), "bwlimit": bandwidth(kind)}
	if kind == layout.LXC {
		keys["restart"] = schema.Truth().Says("Shut it down if it runs, and start it there.")
		keys["timeout"] = schema.Integer().Else(180).Says("Seconds that it may take to switch off.")
	}
	return keys
}

// RemoteMigrateKeys returns the parameters of the method that migrates a guest to another cluster.
func RemoteMigrateKeys(kind layout.Kind) schema.Keys {
	return migrateKeys(kind).With(schema.Keys{
		"target-vmid":     VMID().Says("VMID there."),
		"target-endpoint": schema.Named("proxmox-remote").Must().Says("The other cluster: host=, apitoken=, fingerprint=, port=."),
		"target-bridge":   schema.Named("bridge-pair-list").Must().Says("Bridges there: FROM:TO pairs, a single one for all others, or 1 for the same."),
		"target-storage":  schema.Named("storage-pair-list").Must().Says("Storages there, likewise."),
		"delete":          schema.Truth().Else(0).Says("Remove it here afterwards."),
	})
}

// migrateTypes are the sending and the receiving half of a migration, within the cluster or to another one.
func migrateTypes(kind layout.Kind, send, receive string, own schema.Keys) []Type {
	remote := optional(RemoteMigrateKeys(kind).Without("target-endpoint")).With(internal("endpoint"))
	remote["target"] = schema.Named("pve-node").Says("The target node. Required within the cluster.")
	remote["targetstorage"] = schema.Named("storage-pair-list").Says("Target storages: FROM:TO pairs, one storage for all others, or 1 for the same.")
	return []Type{
		{Name: send, Text: "Migrate a guest. Save the request on the node that has the guest.", UndoneBy: receive,
			Keys:  migrateKeys(kind).With(own).With(schema.Keys{"target": targetNode()}),
			Extra: remote, Aliases: map[string]string{"target-storage": "targetstorage"}},
		{Name: receive, Text: "Receive a migrating guest.", Internal: true, Extra: internal("source", "network", "session", "caller", "storages", "bridges")},
	}
}

// provisionType is the task that the agent asks for when a guest's file has ostemplate or clone-from.
func provisionType(name string, kind layout.Kind) Type {
	return Type{Name: name, Text: "Create the system that the guest's file asks for.", Internal: true, Extra: guest.SourceKeys(kind).With(fromFile())}
}

func rescanType(name string) Type {
	return Type{Name: name, Text: "Update disk sizes, and list the guest's unreferenced volumes as unused.",
		Extra: schema.Keys{"dryrun": schema.Truth().Says("Only log the changes.")}}
}

// bulkTypes are the types that act on many guests: of one node, and with the prefix "bulk" of the cluster.
func bulkTypes() (all []Type) {
	workers := schema.Keys{"max-workers": schema.Integer().Min(1).Max(64).Says("How many are worked on at the same time.")}
	older := schema.Keys{"maxworkers": schema.Integer().Min(1).Max(64).Says("The older name of max-workers.")}
	vms := schema.Keys{"vms": schema.Named("pve-vmid-list").Says("Only these guests.")}
	list := schema.Keys{"vms": {Type: "array", Items: schema.Named("pve-vmid"), Optional: true, Description: "These guests."}}
	forceStop := schema.Truth().Else(1).Says("End at once those that take too long.")
	add := func(name, verb, undoneBy string, node, cluster schema.Keys) {
		node, cluster = node.With(workers).With(vms), cluster.With(workers).With(older).With(list)
		both := node.With(cluster).With(vms) // the cluster's task passes its keys on to each node
		aliases := map[string]string{"maxworkers": "max-workers"}
		all = append(all, Type{Name: name, Text: verb + " the guests of the node.", Keys: node, Extra: both, Aliases: aliases, UndoneBy: undoneBy},
			Type{Name: "bulk" + name, Text: verb + " guests on all nodes.", Keys: cluster, Extra: both, Aliases: aliases, UndoneBy: undoneBy})
	}
	add("startall", "Start", "stopall suspendall bulkstopall bulksuspendall",
		schema.Keys{"force": schema.Truth().Else("off").Says("Also those that do not start with the node.")},
		schema.Keys{"timeout": schema.Integer().Says("Accepted.")})
	add("stopall", "Shut down", "startall bulkstartall",
		schema.Keys{"force-stop": forceStop, "timeout": schema.Integer().Min(0).Max(7200).Else(180).Says("How many seconds each may take.")},
		schema.Keys{"force-stop": forceStop, "timeout": schema.Integer().Else(180).Says("How many seconds each may take.")})
	add("suspendall", "Suspend", "startall bulkstartall", nil, schema.Keys{
		"to-disk":      schema.Truth().Else(0).Says("Save their states and end them."),
		"statestorage": storageID("Storage for the states.").Needs("to-disk")})
	add("migrateall", "Migrate", "", older.With(schema.Keys{
		"target":           targetNode().Says("The other node."),
		"with-local-disks": schema.Truth().Says("Also VMs with disks that only this node has.")}), schema.Keys{
		"target":           targetNode(),
		"online":           schema.Truth().Says("Accepted; guests that run go on running."),
		"with-local-disks": schema.Truth().Says("Also VMs with disks that only their node has.")})
	return all
}
