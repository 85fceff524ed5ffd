package tasks

import (
	"slices"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

func containerTypes() []Type {
	migrations := migrateTypes(layout.LXC, "vzmigrate", "vztunnel", schema.Keys{
		"target-storage": schema.Named("storage-pair-list").Says("Storages for the volumes: FROM:TO pairs, a single one for all others, or 1 for the same."),
	})
	return forGuests(slices.Concat(containerPowerTypes(), containerCreateTypes(), containerChangeTypes(), snapshotTypes("vz", nil), migrations)...)
}

func containerPowerTypes() []Type {
	wait := schema.Keys{"timeout": timeout()}
	return []Type{
		{Name: "vzstart", Text: "Start a container.", UndoneBy: "vzstop vzshutdown vzrollback vzdestroy", Extra: wait, Keys: schema.Keys{
			"skiplock": SkipLock(),
			"debug":    schema.Truth().Else(0).Says("Have liblxc log all that it does, in /run/pve-lxc/VMID.log."),
		}},
		{Name: "vzstop", Text: "Stop a container immediately.", UndoneBy: "vzstart", Keys: stopKeys(), Extra: wait},
		{Name: "vzshutdown", Text: "Shut a container down.", UndoneBy: "vzstart", Keys: shutdownKeys()},
		{Name: "vzreboot", Text: "Shut a container down and start it again, with its pending changes.", UndoneBy: "vzconfig", Keys: wait},
		{Name: "vzsuspend", Text: "Freeze a container.", UndoneBy: "vzresume vzstart"},
		{Name: "vzresume", Text: "Resume a frozen container.", UndoneBy: "vzsuspend"},
	}
}

// containerCreateTypes create and destroy containers. One method asks for vzcreate or for vzrestore.
func containerCreateTypes() []Type {
	create := Type{Name: "vzcreate", Text: "Create a container from a template or an image.", UndoneBy: "vzdestroy",
		Keys: createKeys(layout.LXC).With(schema.Keys{
			"ostemplate":           schema.Text().Long(255).Must().Says("The template, the image or the backup: a volume, a path, or docker://HOST/NAME:TAG."),
			"restore":              schema.Truth().Says("It is a backup: take its settings over."),
			"force":                schema.Truth().Says("With restore: replace a stopped container that exists, once the other is complete."),
			"unique":               schema.Truth().Needs("restore").Says("Give it addresses of its own."),
			"storage":              storageID("Storage of volumes that do not name one.").Else("local"),
			"password":             schema.Text().Short(5).Says("Password of the container's root, or its hash."),
			"ssh-public-keys":      schema.Text().Says("SSH keys that may log in as root, a line each."),
			"ignore-unpack-errors": schema.Truth().Says("Leave out files that cannot be unpacked, with a warning."),
		}),
		Extra:   internal("authorized-backup").With(schema.Keys{"archive": schema.Text().Says("The backup to restore, instead of ostemplate and restore.")}),
		Aliases: map[string]string{"archive": "ostemplate"},
	}
	restore := create
	restore.Name, restore.Text = "vzrestore", "Restore a container from the backup that archive names."
	return []Type{create, restore,
		{Name: "vzclone", Text: "Clone a container, a template or a snapshot.", UndoneBy: "vzdestroy",
			Keys: cloneKeys(layout.LXC).With(schema.Keys{"hostname": schema.Named("dns-name").Says("Host name of the clone.")})},
		{Name: "vztemplate", Text: "Convert a container to a template.", UndoneBy: "vzdestroy"},
		{Name: "vzdestroy", Text: "Destroy a container and its volumes.", UndoneBy: "vzcreate vzrestore vzclone",
			Keys: destroyKeys().With(schema.Keys{"force": schema.Truth().Else(0).Says("End it first if it runs.")})},
	}
}

func containerChangeTypes() []Type {
	volumes := Drives(layout.LXC, "unused")
	return []Type{
		{Name: "vzconfig", Text: "Change the configuration of a container.", UndoneBy: "vzconfig", Keys: changeKeys(layout.LXC), Extra: fromFile()},
		{Name: "move_volume", Text: "Move a volume of a stopped container to another storage or container.", UndoneBy: "move_volume",
			Keys: schema.Keys{
				"volume":        schema.Choice(volumes...).Must().Says("Key of the volume."),
				"storage":       storageID("Name of the storage."),
				"delete":        schema.Truth().Else(0).Says("Remove the old volume; else it becomes unused."),
				"digest":        digest(),
				"bwlimit":       bandwidth(layout.LXC),
				"target-vmid":   VMID().Says("The other container."),
				"target-volume": schema.Choice(volumes...).Says("Key of the volume there."),
				"target-digest": digest().Says("Refuse if the file of the other container has another digest by now."),
			},
			Extra: schema.Keys{
				"volume":      schema.Choice(volumes...).Says("Another name for disk."),
				"disk":        schema.Choice(volumes...).Must().Says("Key of the volume."),
				"target-disk": schema.Choice(volumes...).Says("Another name for target-volume."),
			},
			Aliases: map[string]string{"volume": "disk", "target-volume": "target-disk"}},
		provisionType("vzprovision", layout.LXC),
		rescanType("vzrescan"),
	}
}
