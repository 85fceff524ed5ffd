package tasks

import (
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

func vmTypes() []Type {
	snapshots := snapshotTypes("qm", schema.Keys{"vmstate": schema.Truth().Says("Save the memory of a running VM too.")})
	migrations := migrateTypes(layout.QEMU, "qmigrate", "qmtunnel", schema.Keys{
		"with-local-disks":     schema.Truth().Says("Move the disks of a VM that runs, too."),
		"targetstorage":        schema.Named("storage-pair-list").Says("Storages for the disks: FROM:TO pairs, a single one for all others, or 1 for the same."),
		"force":                schema.Truth().Says("Move a stopped VM that uses devices of the node."),
		"migration_network":    schema.Named("CIDR").Says("The network to use, by default that of datacenter.cfg or of the cluster."),
		"migration_type":       schema.Choice("secure", "insecure").Says("Accepted; everything is encrypted always."),
		"with-conntrack-state": schema.Truth().Else(0).Says("Take along the connections that the firewall tracks for a running VM."),
	})
	return forGuests(slices.Concat(vmPowerTypes(), vmCreateTypes(), vmChangeTypes(), snapshots, migrations)...)
}

func vmPowerTypes() []Type {
	skip := schema.Keys{"skiplock": SkipLock()}
	keepActive := schema.Truth().Else(0).Says("Accepted; volumes need no deactivation here.")
	return []Type{
		{Name: "qmstart", Text: "Start a VM.", UndoneBy: "qmstop qmshutdown qmsuspend qmrollback qmdestroy", Keys: skip.With(schema.Keys{
			"timeout":              timeout(),
			"machine":              schema.Nested(guest.Keys(layout.QEMU)["machine"].Format.Keys).Says("Another type of machine than configured."),
			"force-cpu":            schema.Text().Says("What QEMU is given as -cpu."),
			"nets-host-mtu":        schema.Matching(`net\d+=\d+(,net\d+=\d+)*`).Says("The MTU that the guest is told, by NIC; 0 for none."),
			"stateuri":             schema.Text().Long(128).Says("Begin in the state that this volume or file holds."),
			"migratedfrom":         schema.Named("pve-node").Says("Refused, as all options of an arriving VM: qm migrate needs no start."),
			"migration_network":    schema.Named("CIDR").Says("Only with migratedfrom."),
			"migration_type":       schema.Choice("secure", "insecure").Says("Only with migratedfrom."),
			"targetstorage":        schema.Named("storage-pair-list").Says("Only with migratedfrom."),
			"with-conntrack-state": schema.Truth().Else(0).Says("Only with migratedfrom."),
		})},
		{Name: "qmstop", Text: "Stop a VM immediately.", UndoneBy: "qmstart", Keys: stopKeys().With(schema.Keys{
			"timeout":      timeout(),
			"keepActive":   keepActive,
			"migratedfrom": schema.Named("pve-node").Says("The node that has the configuration by now: end what still runs here."),
		})},
		{Name: "qmshutdown", Text: "Shut a VM down.", UndoneBy: "qmstart", Keys: shutdownKeys().With(skip).With(schema.Keys{"keepActive": keepActive})},
		{Name: "qmreboot", Text: "Shut a VM down and start it again, with its pending changes.", UndoneBy: "qmconfig", Keys: schema.Keys{"timeout": timeout()}},
		{Name: "qmreset", Text: "Reset a VM.", Keys: skip},
		{Name: "qmsuspend", Text: "Pause a VM, or suspend it to disk.", UndoneBy: "qmresume qmstart", Keys: skip.With(schema.Keys{
			"todisk":       schema.Truth().Says("Save the state; the next start goes on from there."),
			"statestorage": storageID("Storage for the state.").Needs("todisk"),
		})},
		{Name: "qmresume", Text: "Resume a paused or suspended VM.", UndoneBy: "qmsuspend", Keys: skip.With(schema.Keys{
			"nocheck": schema.Truth().Says("Also while the configuration is on another node."),
		})},
	}
}

// WorkingStorage is the rule of import-working-storage.
func WorkingStorage() *schema.Property {
	return storageID("Storage to unpack an image on that comes from an appliance.")
}

// vmCreateTypes create and destroy VMs. One method asks for qmcreate or for qmrestore.
func vmCreateTypes() []Type {
	create := createKeys(layout.QEMU).With(schema.Keys{
		"storage":                storageID("Storage of the disks of an archive; default their own."),
		"archive":                schema.Text().Long(255).Says("Restore this archive: a volume, a path, or - for standard input."),
		"force":                  schema.Truth().Needs("archive").Says("Replace a VM that exists."),
		"unique":                 schema.Truth().Needs("archive").Says("Give it addresses of its own."),
		"live-restore":           schema.Truth().Says("Start it at once; its disks are restored meanwhile."),
		"import-working-storage": WorkingStorage(),
	})
	restore := schema.Keys{
		"archive":      schema.Text().Long(255).Must().Says("The archive: a volume or a path."),
		"bwlimit":      schema.Number().Min(0).Says("Limit in KiB/s."),
		"force":        schema.Truth().Says("Replace a VM that exists, once the other is complete."),
		"ha-managed":   create["ha-managed"],
		"live-restore": create["live-restore"],
		"pool":         pool(),
		"salvage":      schema.Truth().Says("Restore zeros for damaged chunks of a datastore, with a warning for each."),
		"start":        create["start"],
		"storage":      storageID("Storage of the disks; default their own."),
		"unique":       schema.Truth().Says("Give it addresses of its own."),
	}
	return []Type{
		{Name: "qmcreate", Text: "Create a VM.", UndoneBy: "qmdestroy", Keys: create, Extra: schema.Keys{"archive": nil, "force": nil, "unique": nil}},
		{Name: "qmrestore", Text: "Restore a VM from a backup.", UndoneBy: "qmdestroy", Keys: restore, Extra: create.With(restore).With(internal("authorized-backup"))},
		{Name: "qmclone", Text: "Clone a VM, a template or a snapshot.", UndoneBy: "qmdestroy", Keys: cloneKeys(layout.QEMU).With(schema.Keys{
			"name":   schema.Named("dns-name").Says("Name of the clone."),
			"format": imageFormat(),
		})},
		{Name: "qmtemplate", Text: "Convert a VM to a template.", UndoneBy: "qmdestroy", Keys: schema.Keys{"disk": schema.Choice(Drives(layout.QEMU)...).Says("Convert this disk only.")}},
		{Name: "qmdestroy", Text: "Destroy a stopped VM and its volumes.", UndoneBy: "qmcreate qmrestore qmclone", Keys: destroyKeys().With(schema.Keys{"skiplock": SkipLock()})},
	}
}

func vmChangeTypes() []Type {
	drives := Drives(layout.QEMU, "unused")
	return []Type{
		{Name: "qmconfig", Text: "Change the configuration of a VM.", UndoneBy: "qmconfig",
			Keys:  changeKeys(layout.QEMU).With(schema.Keys{"skiplock": SkipLock(), "force": schema.Truth().Needs("delete").Says("Remove the data of disks too.")}),
			Extra: fromFile().With(schema.Keys{"import-working-storage": WorkingStorage(), "bwlimit": bandwidth(layout.QEMU)})},
		{Name: "qmmove", Text: "Move a disk to another storage or format, or to another VM.", UndoneBy: "qmmove", Keys: schema.Keys{
			"disk":          schema.Choice(drives...).Must().Says("Key of the disk."),
			"storage":       storageID("Name of the storage."),
			"format":        imageFormat(),
			"delete":        schema.Truth().Says("Remove the old volume; else it becomes unused."),
			"digest":        digest(),
			"bwlimit":       bandwidth(layout.QEMU),
			"target-vmid":   VMID().Says("The other VM."),
			"target-disk":   schema.Choice(drives...).Says("Key of the disk there."),
			"target-digest": digest().Says("Refuse if the file of the other VM has another digest by now."),
		}},
		{Name: "qmcloudinit", Text: "Regenerate the cloud-init drive of a VM.", UndoneBy: "qmconfig"},
		{Name: "qmenrollkeys", Text: "Enroll Microsoft's 2023 certificates on the EFI disk of a stopped VM."},
		provisionType("qmprovision", layout.QEMU),
		rescanType("qmrescan"),
	}
}
