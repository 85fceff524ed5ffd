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
		Type{Name: "resize", Access: Exclusive, Text: "Increase the size of a VM's disk or a container's volume.", Keys: ResizeKeys(layout.QEMU),
			Extra: schema.Keys{"disk": schema.Choice(disks...).Must().Help("Configuration key of the disk, such as scsi0 for a VM or rootfs for a container.")}},
		Type{Name: "hastart", Text: "Ask HA to start a guest that it manages.", UndoneBy: "hastop"},
		Type{Name: "hastop", Text: "Ask HA to stop a guest that it manages.", UndoneBy: "hastart",
			Extra: schema.Keys{"timeout": schema.Integer().Min(0).Else(0).Help("Seconds to wait for a clean shutdown.")}},
		Type{Name: "hamigrate", Text: "Ask HA to migrate a guest that it manages, and wait until it has.", UndoneBy: "hamigrate qmtunnel vztunnel", Extra: schema.Keys{"target": targetNode()}},
	)
}

func targetNode() *schema.Property { return schema.Named("pve-node").Must().Help("The target node.") }

// ResizeKeys returns the parameters of the method that grows a disk of a kind of guest.
func ResizeKeys(kind layout.Kind) schema.Keys {
	keys := schema.Keys{
		"disk":   schema.Choice(Drives(kind)...).Must().Help("Configuration key of the disk, such as scsi0 for a VM or rootfs for a container."),
		"size":   schema.Matching(`\+?\d+(\.\d+)?[KMGT]?`).Must().Help("The new size, such as 32G, or the amount to add, such as +8G."),
		"digest": schema.Digest(40),
	}
	if kind == layout.QEMU {
		keys["skiplock"] = SkipLock()
	}
	return keys
}

func stopKeys() schema.Keys {
	return schema.Keys{
		"skiplock":          SkipLock(),
		"overrule-shutdown": schema.Bool().Else(0).Help("First abort any running shutdown tasks of this guest."),
	}
}

func shutdownKeys() schema.Keys {
	return schema.Keys{"timeout": timeout(), "forceStop": schema.Bool().Else(0).Help("Stop the guest forcibly if it has not shut down when the timeout expires.")}
}

// fromFile marks a change that the agent asks for, to complete lines of the guest's own file.
func fromFile() schema.Keys { return internal("from-file") }

func changeKeys(kind layout.Kind) schema.Keys {
	return Settable(kind).With(schema.Keys{
		"delete": schema.Named("pve-configid-list").Help("Names of the settings to delete. A deleted disk becomes an unused disk; deleting an unused disk deletes its data."),
		"revert": schema.Named("pve-configid-list").Help("Names of the settings whose pending changes are discarded."),
		"digest": schema.Digest(40),
	})
}

func createKeys(kind layout.Kind) schema.Keys {
	return Settable(kind).With(schema.Keys{
		"start":      schema.Bool().Else(0).Help("Start the guest after it has been created."),
		"bwlimit":    bandwidth(kind),
		"pool":       pool(),
		"ha-managed": schema.Bool().Else(0).Help("Add the guest as an HA resource."),
	})
}

func destroyKeys() schema.Keys {
	return schema.Keys{
		"purge":                      schema.Bool().Help("Also remove the guest from HA and from backup jobs."),
		"trash":                      schema.Bool().Else(0).Help("Keep the guest and its volumes in the trash for seven days. If trash-days is set in datacenter.cfg, that decides instead."),
		"destroy-unreferenced-disks": schema.Bool().Help("Also delete volumes that belong to this VMID but are not referenced in the configuration."),
	}
}

func cloneKeys(kind layout.Kind) schema.Keys {
	return schema.Keys{
		"newid":       VMID().Must().Help("VMID of the clone."),
		"description": schema.Text().Help("Description of the clone."),
		"snapname":    SnapshotName().Help("Clone the guest as it was in this snapshot."),
		"full":        schema.Bool().Help("Create a full clone, which copies all disks, instead of a linked clone."),
		"storage":     storageID("The target storage for a full clone."),
		"pool":        pool(),
		"target":      schema.Named("pve-node").Help("The node to create the clone on. If it cannot read the disks of a template, the clone is a full one."),
		"bwlimit":     bandwidth(kind),
	}
}

// cloneTypes are the row of a clone for the prefix qm or vz, and those of its half on another node.
func cloneTypes(prefix, noun string, keys schema.Keys) []Type {
	return []Type{
		{Name: prefix + "clone", Access: Shared, Text: "Clone a " + noun + ", a template or a snapshot.", UndoneBy: prefix + "destroy", Keys: keys},
		{Name: prefix + "clonereceive", Text: "Create the clone of a " + noun + " that is on another node.", Internal: true,
			Keys: keys.Without("target"), Extra: internal("peer", "network", "address")},
		{Name: prefix + "clonesend", Access: Shared, Text: "Send the disks of a template to a node on which a file names it in clone-from.", Internal: true,
			Extra: internal("peer", "network")},
	}
}

// snapshotTypes are the rows about snapshots, for the prefix qm or vz, with the keys that only this kind of guest has.
func snapshotTypes(prefix string, create, rollback schema.Keys) []Type {
	name := schema.Keys{"snapname": SnapshotName().Must()}
	return []Type{
		{Name: prefix + "snapshot", Access: Exclusive, Text: "Create a snapshot.", UndoneBy: prefix + "delsnapshot", Extra: internal(WaitForLock),
			Keys: name.With(create).With(schema.Keys{"description": schema.Text().Help("A description of the snapshot.")})},
		{Name: prefix + "delsnapshot", Access: Exclusive, Text: "Delete a snapshot.", Extra: internal(WaitForLock),
			Keys: name.With(schema.Keys{"force": schema.Bool().Help("Remove the snapshot from the configuration even if deleting a disk's snapshot fails.")})},
		{Name: prefix + "rollback", Access: Exclusive, Text: "Roll back to a snapshot.", Extra: internal(Finish),
			Keys: name.With(rollback).With(schema.Keys{"start": schema.Bool().Help("Start the guest after the rollback.")})},
	}
}

func migrateKeys(kind layout.Kind) schema.Keys {
	keys := schema.Keys{"online": schema.Bool().Help("Migrate the guest while it is running (live migration)."), "bwlimit": bandwidth(kind)}
	if kind == layout.LXC {
		keys["restart"] = schema.Bool().Help("Restart migration: shut down a running container, migrate it, and start it on the target node.")
		keys["timeout"] = schema.Integer().Else(180).Help("Seconds to wait for the container to shut down in a restart migration.")
	}
	return keys
}

// RemoteMigrateKeys returns the parameters of the method that migrates a guest to another cluster.
func RemoteMigrateKeys(kind layout.Kind) schema.Keys {
	return migrateKeys(kind).With(schema.Keys{
		"target-vmid":     VMID().Help("VMID of the guest on the target cluster."),
		"target-endpoint": schema.Named("proxmox-remote").Must().Help("Connection to the target cluster, with the keys host, apitoken, fingerprint and port."),
		"target-bridge":   schema.Named("bridge-pair-list").Must().Help("Bridges on the target cluster: SOURCE:TARGET pairs, a single bridge for all remaining interfaces, or 1 to keep the same bridge names."),
		"target-storage":  schema.Named("storage-pair-list").Must().Help("Storages on the target cluster: SOURCE:TARGET pairs, a single storage for all remaining volumes, or 1 to keep the same storage names."),
		"delete":          schema.Bool().Else(0).Help("Delete the guest from this cluster after a successful migration."),
		"allow-new-uid":   schema.Bool().Else(0).Help("Give the guest a new uid if another guest of the target cluster has its own, instead of refusing."),
	})
}

// SkipConfigCheck is the key of a migration to a node that may not understand the guest's configuration.
const SkipConfigCheck = "skip-config-check"

func skipConfigCheck() *schema.Property {
	return schema.Bool().Else(0).Help("Migrate even if the target node runs a release that does not know all settings of the guest.")
}

// FollowsFile is the key of a migration that only brings a guest to the node to which its file was moved.
const FollowsFile = "follows-file"

// migrateTypes are the sending and the receiving half of a migration, within the cluster or to another one.
func migrateTypes(kind layout.Kind, send, receive string, own schema.Keys) []Type {
	remote := optional(RemoteMigrateKeys(kind).Without("target-endpoint")).With(internal("endpoint", FollowsFile))
	remote["target"] = schema.Named("pve-node").Help("The target node. Required within the cluster.")
	remote["targetstorage"] = schema.Named("storage-pair-list").Help("Target storages for the volumes: SOURCE:TARGET pairs, a single storage for all remaining volumes, or 1 to keep the same storage names.")
	return []Type{
		{Name: send, Access: Exclusive, Text: "Migrate a guest. Save the request on the node that has the guest.", UndoneBy: receive,
			Keys:  migrateKeys(kind).With(own).With(schema.Keys{"target": targetNode(), SkipConfigCheck: skipConfigCheck()}),
			Extra: remote, Aliases: map[string]string{"target-storage": "targetstorage"}},
		{Name: receive, Text: "Receive a migrating guest.", Internal: true, Extra: internal("source", "network", "session", "caller", "storages", "bridges")},
	}
}

// provisionType is the task that the agent asks for when a guest's file has ostemplate or clone-from.
func provisionType(name string, kind layout.Kind) Type {
	return Type{Name: name, Text: "Set up a guest from the template or image that ostemplate or clone-from names in its configuration file.", Internal: true, Extra: guest.SourceKeys(kind).With(fromFile())}
}

func rescanType(name string) Type {
	return Type{Name: name, Text: "Update disk sizes, and list the guest's unreferenced volumes as unused.",
		Extra: schema.Keys{"dryrun": schema.Bool().Help("Only log the changes; do not save them.")}}
}

// bulkTypes are the types that act on many guests: of one node, and with the prefix "bulk" of the cluster.
func bulkTypes() (all []Type) {
	workers := schema.Keys{"max-workers": schema.Integer().Min(1).Max(64).Help("Maximum number of guests to process in parallel.")}
	older := schema.Keys{"maxworkers": schema.Integer().Min(1).Max(64).Help("A deprecated alias for max-workers.")}
	vms := schema.Keys{"vms": schema.Named("pve-vmid-list").Help("Act only on the guests with these VMIDs.")}
	list := schema.Keys{"vms": {Type: "array", Items: schema.Named("pve-vmid"), Optional: true, Description: "The VMIDs of the guests to act on."}}
	forceStop := schema.Bool().Else(1).Help("Forcibly stop guests that have not shut down when the timeout expires.")
	add := func(name, verb, undoneBy string, node, cluster schema.Keys) {
		node, cluster = node.With(workers).With(vms), cluster.With(workers).With(older).With(list)
		both := node.With(cluster).With(vms) // the cluster's task passes its keys on to each node
		aliases := map[string]string{"maxworkers": "max-workers"}
		all = append(all, Type{Name: name, Text: verb + " the guests of the node.", Keys: node, Extra: both, Aliases: aliases, UndoneBy: undoneBy},
			Type{Name: "bulk" + name, Text: verb + " guests on all nodes.", Keys: cluster, Extra: both, Aliases: aliases, UndoneBy: undoneBy})
	}
	add("startall", "Start", "stopall suspendall bulkstopall bulksuspendall",
		schema.Keys{"force": schema.Bool().Else("off").Help("Also start guests that do not have onboot set.")},
		schema.Keys{"timeout": schema.Integer().Help("Accepted for compatibility; has no effect.")})
	add("stopall", "Shut down", "startall bulkstartall",
		schema.Keys{"force-stop": forceStop, "timeout": schema.Integer().Min(0).Max(7200).Else(180).Help("Seconds to wait for each guest to shut down.")},
		schema.Keys{"force-stop": forceStop, "timeout": schema.Integer().Else(180).Help("Seconds to wait for each guest to shut down.")})
	add("suspendall", "Suspend", "startall bulkstartall", nil, schema.Keys{
		"to-disk":      schema.Bool().Else(0).Help("Hibernate the VMs: save their state to disk and stop them."),
		"statestorage": storageID("The storage for the saved VM states.").Needs("to-disk")})
	add("migrateall", "Migrate", "", older.With(schema.Keys{
		"target":           targetNode().Help("The target node."),
		"with-local-disks": schema.Bool().Help("Also live-migrate VMs that have local disks, by copying the disks.")}), schema.Keys{
		"target":           targetNode(),
		"online":           schema.Bool().Help("Accepted for compatibility; running VMs are always migrated live."),
		"with-local-disks": schema.Bool().Help("Also live-migrate VMs that have local disks, by copying the disks.")})
	return all
}
