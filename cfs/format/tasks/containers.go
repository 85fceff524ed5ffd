package tasks

import (
	"slices"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

func containerTypes() []Type {
	migrations := migrateTypes(layout.LXC, "vzmigrate", "vztunnel", schema.Keys{
		"target-storage": schema.Named("storage-pair-list").Help("Target storages for the volumes: SOURCE:TARGET pairs, a single storage for all remaining volumes, or 1 to keep the same storage names."),
	})
	clones := cloneTypes("vz", "container", cloneKeys(layout.LXC).With(schema.Keys{"hostname": schema.Named("dns-name").Help("Host name of the clone.")}))
	return forGuests(slices.Concat(containerPowerTypes(), containerCreateTypes(), clones, containerChangeTypes(), imageTypes(), snapshotTypes("vz", nil, nil), migrations)...)
}

func containerPowerTypes() []Type {
	wait := schema.Keys{"timeout": timeout()}
	return []Type{
		{Name: "vzstart", Text: "Start a container.", UndoneBy: "vzstop vzshutdown vzrollback vzdestroy", Extra: wait, Keys: schema.Keys{
			"skiplock": SkipLock(),
			"debug":    schema.Bool().Else(0).Help("Write a detailed LXC debug log to /run/pve-lxc/VMID.log."),
		}},
		{Name: "vzstop", Text: "Stop a container immediately.", UndoneBy: "vzstart", Keys: stopKeys(), Extra: wait},
		{Name: "vzshutdown", Text: "Shut a container down.", UndoneBy: "vzstart", Keys: shutdownKeys()},
		{Name: "vzreboot", Text: "Reboot a container and apply its pending changes.", UndoneBy: "vzconfig", Keys: wait},
		{Name: "vzsuspend", Text: "Freeze a container.", UndoneBy: "vzresume vzstart"},
		{Name: "vzresume", Text: "Resume a frozen container.", UndoneBy: "vzsuspend"},
	}
}

// containerCreateTypes create and destroy containers. One method asks for vzcreate or for vzrestore.
func containerCreateTypes() []Type {
	create := Type{Name: "vzcreate", Text: "Create a container from a template or an image.", UndoneBy: "vzdestroy",
		Keys: createKeys(layout.LXC).With(schema.Keys{
			"ostemplate":           schema.Text().Long(255).Must().Help("The container template, OCI image or backup: a volume ID, a name such as debian/13, a path, or docker://HOST/NAME:TAG."),
			"restore":              schema.Bool().Help("Treat ostemplate as a backup, and restore the container with its settings."),
			"force":                schema.Bool().Help("With restore: overwrite an existing stopped container. It is replaced only after the restore has completed."),
			"delete-first":         deleteFirst(),
			"unique":               schema.Bool().Needs("restore").Help("Assign new MAC addresses to the restored guest."),
			"storage":              storageID("The default storage for volumes that do not specify one.").Else("local"),
			"password":             schema.Text().Short(5).Help("The root password in the container, in plain text or as a hash."),
			"ssh-public-keys":      schema.Text().Help("Public SSH keys that may log in as root, one per line."),
			"ignore-unpack-errors": schema.Bool().Help("Skip files that cannot be extracted, with a warning, instead of failing."),

			"allow-identity-mismatch": allowIdentityMismatch().Needs("restore"),
		}),
		Extra:   internal(AuthorizedBackup, RecoversFrom).With(schema.Keys{"archive": schema.Text().Help("The backup to restore, instead of ostemplate and restore.")}),
		Aliases: map[string]string{"archive": "ostemplate"},
	}
	restore := create
	restore.Name, restore.Text = "vzrestore", "Restore a container from the backup given in archive."
	return []Type{create, restore,
		{Name: "vztemplate", Access: Exclusive, Text: "Convert a container to a template.", UndoneBy: "vzdestroy"},
		{Name: "vzdestroy", Access: Exclusive, Text: "Destroy a container and its volumes.",
			Keys: destroyKeys().With(schema.Keys{"force": schema.Bool().Else(0).Help("Stop the container first if it is running.")})},
	}
}

func containerChangeTypes() []Type {
	volumes := Drives(layout.LXC, "unused")
	return []Type{
		{Name: "vzconfig", Text: "Change the configuration of a container.", UndoneBy: "vzconfig", TakesUnknownParts: true, Keys: changeKeys(layout.LXC), Extra: fromFile()},
		{Name: "move_volume", Access: Exclusive, Text: "Move a volume of a stopped container to another storage or container.", UndoneBy: "move_volume",
			Keys: schema.Keys{
				"volume":        schema.Choice(volumes...).Must().Help("Configuration key of the volume, such as rootfs or mp0."),
				"storage":       storageID("The target storage."),
				"delete":        schema.Bool().Else(0).Help("Delete the source volume after the move. By default, it is kept as an unused volume."),
				"digest":        schema.Digest(40),
				"bwlimit":       bandwidth(layout.LXC),
				"target-vmid":   VMID().Help("VMID of the container to reassign the volume to."),
				"target-volume": schema.Choice(volumes...).Help("Configuration key of the volume in the target container, such as mp1."),
				"target-digest": schema.Digest(40).Help("Refuse the change if the digest of the target container's configuration differs from this one."),
			},
			Extra: schema.Keys{
				"volume":      schema.Choice(volumes...).Help("An alias for disk."),
				"disk":        schema.Choice(volumes...).Must().Help("Configuration key of the volume, such as rootfs or mp0."),
				"target-disk": schema.Choice(volumes...).Help("An alias for target-volume."),
			},
			Aliases: map[string]string{"volume": "disk", "target-volume": "target-disk"}},
		provisionType("vzprovision", layout.LXC),
		rescanType("vzrescan"),
		{Name: "vzfsck", Access: Exclusive, Text: "Check and repair a file system of a stopped container.", Keys: schema.Keys{
			"device": schema.Choice(Drives(layout.LXC)...).Else("rootfs").Help("Configuration key of the volume, such as rootfs or mp0."),
			"force":  schema.Bool().Else(0).Help("Check the file system even if it is marked clean."),
		}},
	}
}

// The types of the tasks about a container's image.
const (
	FollowImage = "vzimage"
	Update      = "vzupdate"
)

// SkipRejected is the key by which a job keeps an update from installing an image that the container has gone back from.
const SkipRejected = "skip-rejected"

// imageTypes take the guest's lock only after their download, so that a registry which hangs blocks nothing.
func imageTypes() []Type {
	return []Type{
		{Name: FollowImage, Text: "Unpack the image that a container's file names, and delete its surplus roots.", Internal: true, Extra: internal("files")},
		{Name: Update, Text: "Update a container to the present version of its image.", UndoneBy: "vzconfig vzrollback", Extra: internal(WaitForLock, SkipRejected),
			Keys: schema.Keys{
				"check":   schema.Bool().Help("Only ask the registry whether the tag has moved."),
				"revert":  schema.Bool().Help("Go back to the previous root. The data in the mount points stays as it is."),
				"timeout": schema.Integer().Min(1).Help("Seconds to wait until the container is ready. Without the setting ready, its program has to keep running that long; 10 by default."),
			}},
	}
}
