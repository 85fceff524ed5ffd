package tasks

import (
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// ImageName is the pattern of the name of an OCI image without its tag.
const ImageName = `(?:(?:[a-zA-Z\d]|[a-zA-Z\d][a-zA-Z\d-]*[a-zA-Z\d])(?:\.(?:[a-zA-Z\d]|[a-zA-Z\d][a-zA-Z\d-]*[a-zA-Z\d]))*(?::\d+)?/)?[a-z\d]+(?:(?:[._]|__|[-]*)[a-z\d]+)*(?:/[a-z\d]+(?:(?:[._]|__|[-]*)[a-z\d]+)*)*`

// ChecksumKeys returns the keys by which an uploaded or downloaded file is verified.
func ChecksumKeys() schema.Keys {
	return schema.Keys{
		"checksum":           schema.Text().Needs("checksum-algorithm").Says("What its content has to come to, in hexadecimal digits."),
		"checksum-algorithm": schema.Choice("md5", "sha1", "sha224", "sha256", "sha384", "sha512").Needs("checksum").Says("How that is computed."),
	}
}

// storageTypes create, copy and delete volumes.
func storageTypes() []Type {
	importDisk := schema.Keys{
		"source":      schema.Text().Must().Says("Path of the image."),
		"storage":     storageID("Name of the storage.").Must(),
		"format":      imageFormat(),
		"target-disk": schema.Choice(Drives(layout.QEMU, "unused")...).Says("Use it as this disk."),
	}
	copyVolume := internal("from", "sum").With(ChecksumKeys()).With(schema.Keys{
		"volume":      schema.Text().Says("The volume to copy."),
		"target":      schema.Text().Says("The new volume."),
		"target_node": schema.Named("pve-node").Says("The node of the new volume."),
		"skiplock":    SkipLock(),
		"bwlimit":     bandwidth(layout.QEMU),
	})
	return []Type{
		{Name: "imgcopy", Text: "With a VMID as id, import the image source into that VM. Without an id, copy volume to target.",
			Keys: importDisk, Extra: optional(importDisk).With(copyVolume)},
		{Name: "imgalloc", Text: "Create an empty volume.", Extra: schema.Keys{
			"storage": storageID("The storage.").Must(),
			"vmid":    schema.Integer().Min(0).Must().Says("The guest that owns the volume."),
			"bytes":   schema.Integer().Min(0).Must().Says("The size in bytes."),
			"name":    schema.Text().Says("The name of the volume; by default the next free one."),
			"format":  schema.Text().Says("The format; by default that of the storage."),
		}},
		{Name: "imgdel", Text: "Delete a volume.", Extra: schema.Keys{"volume": schema.Text().Must().Says("The volume, STORAGE:NAME.")}},
		{Name: "imgreceive", Text: "Receive volumes from another node.", Internal: true, Extra: internal("source", "network")},
		{Name: "download", Text: "Download a file to a storage.",
			Keys: ChecksumKeys().With(schema.Keys{
				"url":                 schema.Matching("https?://.*").Must().Says("Where it is."),
				"compression":         schema.Text().Says("Unpack it: gz, zst, bz2, lzo or xz."),
				"verify-certificates": schema.Truth().Else(1).Says("Refuse a server that no authority vouches for."),
			}),
			Extra: schema.Keys{"volume": schema.Text().Must().Says("The new volume, such as local:iso/debian.iso.")}},
		{Name: "aplinfo", Text: "Download a container template from the appliance index.", ID: storageID("The storage.").Must(),
			Keys: schema.Keys{"template": schema.Text().Long(255).Must().Says("Its name, as the list has it.")}},
		{Name: "ocipull", Text: "Pull an OCI image as a container template.", ID: storageID("The storage.").Must(), Keys: schema.Keys{
			"reference": schema.Matching(ImageName + `(?::\w[\w.-]{0,127}|(?::\w[\w.-]{0,127})?@sha256:[0-9a-f]{64})`).Must().Says("The image, HOST/NAME:TAG; NAME alone is on docker.io."),
			"filename":  schema.Text().Short(1).Long(255).Says("Name of the template, without its ending."),
		}},
	}
}

// backupTypes create and maintain backups.
func backupTypes() []Type {
	backup, retention := BackupKeys(), *definitions.Storage.Base["prune-backups"]
	store, byID := schema.Keys{"storage": storageID("The storage; by default the id.").Must()}, map[string]string{"id": "storage"}
	return []Type{
		{Name: "vzdump", Text: "Back up guests of the node.", ID: schema.Text().Says("The VMID, instead of vmid."),
			Keys: backup.With(schema.Keys{
				"job-id": schema.Matching(`\S+`).Long(50).Says("The job that this backup is made for."),
				"stdout": schema.Truth().Says("Write the archive of one guest to standard output, as a command alone can."),
			}),
			Extra: internal("stdout", "privileged").With(schema.Keys{
				"stop":        nil, // in a request it stops the task itself
				"stop-others": schema.Truth().Says("Stop the backups that are running on this node first."),
			}),
			Aliases: map[string]string{"id": "vmid"}, FromJob: "job-id"},
		{Name: "vzverify", Text: "Test a backup: restore the guest in isolation, boot it, and delete it.",
			Keys:  schema.Keys{"volume": schema.Text().Must().Says("The backup, STORAGE:NAME."), "verify": backup["verify"]},
			Extra: schema.Keys{"tmpdir": schema.Text().Says("The directory for the restored guest.")}},
		{Name: "prunebackups", Text: "Delete the backups that the retention rule does not keep.", Extra: store, Aliases: byID, Keys: schema.Keys{
			"prune-backups": retention.Says("Which to keep, instead of the storage's own rule."),
			"vmid":          VMID().Says("Only backups of this guest."),
		}},
		{Name: "garbage_collection", Text: "Delete the chunks of a datastore that no backup uses.", Extra: store, Aliases: byID},
		{Name: "verify", Text: "Verify the chunks of a datastore.", Aliases: byID,
			Extra: store.With(schema.Keys{"volume": schema.Text().Says("Only this backup, without the storage's name.")})},
		{Name: "syncjob", Text: "Copy backups from another datastore.", Aliases: byID, Extra: store.With(schema.Keys{
			"from": schema.Text().Must().Says("The storage to copy from."),
			"vmid": schema.Text().Says("Only the backups of these guests."),
		})},
	}
}
