package tasks

import (
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// DraidKeys returns the keys of the layout of a distributed RAID.
func DraidKeys() schema.Keys {
	return schema.Keys{
		"data":   schema.Integer().Min(1).Must().Help("Number of data disks in each dRAID redundancy group."),
		"spares": schema.Integer().Min(0).Must().Help("Number of distributed spares in the dRAID."),
	}
}

// NVMeController returns the rule of a controller's name.
func NVMeController() *schema.Property {
	return schema.Matching(`nvme[0-9]+`).Must().Help("Name of the NVMe controller, such as nvme1.")
}

// diskTypes set up and release the physical disks of a node.
func diskTypes() []Type {
	occupy := schema.Keys{
		"device":      schema.Text().Must().Help("The block device to use, such as /dev/sdb."),
		"add_storage": schema.Bool().Else(0).Help("Also add a storage for it to storage.cfg."),
	}
	vacate := schema.Keys{
		"cleanup-config": schema.Bool().Else(0).Help("Also remove the storages that use it from this node's configuration."),
		"cleanup-disks":  schema.Bool().Else(0).Help("Also wipe the underlying disks."),
	}
	// The methods pass all their parameters on. The handlers take the name from the id.
	named := func(name, text string, keys schema.Keys) Type {
		return Type{Name: name, Text: text, ID: storageID("Name of the volume group, pool or directory.").Must(), Keys: keys, Extra: internal("name", "node")}
	}
	disk := schema.Keys{"disk": schema.Matching(`^/dev/[a-zA-Z0-9._:+/-]+$`).Must().Help("The block device, such as /dev/sdb.")}
	resolved := schema.Keys{"disk": schema.Matching(`/dev/\S+`).Must().Help("The block device, such as /dev/sdb.")}
	return []Type{
		{Name: "wipedisk", Text: "Wipe a disk or partition.", Keys: disk, Extra: resolved.With(internal("uuid"))},
		{Name: "diskinit", Text: "Initialize an empty disk with a GPT partition table.", Extra: resolved,
			Keys: disk.With(schema.Keys{"uuid": schema.Matching(`[a-fA-F0-9\-]+`).Long(36).Help("The GUID of the new partition table.")})},
		named("lvmcreate", "Create a volume group on an empty disk.", occupy),
		named("lvmremove", "Remove an empty volume group.", vacate),
		named("lvmthincreate", "Create a thin pool on an empty disk.", occupy),
		named("lvmthinremove", "Remove an empty thin pool.", vacate.With(schema.Keys{"volume-group": storageID("The LVM volume group that contains the thin pool.").Must()})),
		named("dircreate", "Format an empty disk and mount it below /mnt/pve.",
			occupy.With(schema.Keys{"filesystem": schema.Choice("ext4", "xfs").Else("ext4").Help("The file system to create on the disk.")})),
		named("dirremove", "Unmount a disk below /mnt/pve.", vacate),
		named("zfscreate", "Create a ZFS pool on empty disks.", occupy.Without("device").With(schema.Keys{
			"devices":      schema.Named("string-list").Must().Help("The block devices to use, separated by commas."),
			"raidlevel":    schema.Choice("single", "mirror", "raid10", "raidz", "raidz2", "raidz3", "draid", "draid2", "draid3").Must().Help("The RAID level of the ZFS pool."),
			"ashift":       schema.Integer().Min(9).Max(16).Else(12).Help("Sector size of the pool as a power of two; 12 means 4096 bytes."),
			"compression":  schema.Choice("on", "off", "gzip", "lz4", "lzjb", "zle", "zstd").Else("on").Help("The compression algorithm of the pool."),
			"draid-config": schema.Nested(DraidKeys()).Help("Layout of a distributed RAID (dRAID): the numbers of data disks and spares."),
		})),
		{Name: "nvmedisconnect", Text: "Disconnect an NVMe over Fabrics controller.", ID: NVMeController(), Keys: schema.Keys{
			"subsysnqn": schema.Text().Long(223).Help("Refuse unless the controller still leads to this subsystem."),
			"portal":    schema.Text().Long(128).Help("Refuse unless the controller still leads to this portal."),
		}},
		{Name: "cephinstall", Text: "Install Ceph's packages."},
		{Name: "zfsinstall", Text: "Install ZFS, and build its module."},
		named("zfsremove", "Destroy a ZFS pool that has no datasets.", vacate),
	}
}

// MemberKeys returns the keys that describe a node of the cluster, which has at least so many votes.
func MemberKeys(votes float64) schema.Keys {
	return corosync.Linked(schema.Keys{
		"nodeid": schema.Integer().Min(1).Help("The cluster node ID; by default, the next free one."),
		"votes":  schema.Integer().Min(votes).Help("Number of quorum votes of the node."),
	})
}

// nodeTypes are about a node's services, certificates, consoles and membership, and about realms.
func nodeTypes() []Type {
	service := schema.Text().Must().Help("Name of the service.")
	account := schema.Keys{"account": schema.Text().Must().Help("The name of the ACME account."), "contact": schema.Text().Help("Contact email addresses for the ACME account.")}
	all := []Type{
		{Name: "srvstart", Text: "Start a service.", ID: service, UndoneBy: "srvstop"},
		{Name: "srvstop", Text: "Stop a service.", ID: service, UndoneBy: "srvstart srvrestart"},
		{Name: "srvrestart", Text: "Restart a service.", ID: service},
		{Name: "srvreload", Text: "Reload a service. The id networking applies the network configuration.", ID: service},
		{Name: "reloadnetworkall", Text: "Apply the saved SDN configuration, and wait until all nodes have reported.", Extra: schema.Keys{
			"version": schema.Integer().Min(1).Help("Only wait for this version of the applied configuration."),
		}},
		{Name: "aptupdate", Text: "Update the package index.", Extra: internal("complete"), Keys: schema.Keys{
			"notify": schema.Bool().Else(0).Help("Send a notification if package updates are available."),
			"quiet":  schema.Bool().Else(0).Help("Accepted for compatibility; has no effect."),
		}},
		{Name: "aptupgrade", Text: "Upgrade the packages; consoles with the command upgrade show it and answer its questions.", Internal: true, Extra: internal("started", "unattended")},
		{Name: "acmeregister", Text: "Register an ACME account.", Internal: true, Extra: account},
		{Name: "acmeupdate", Text: "Change the contact of an ACME account.", Extra: account},
		{Name: "acmerefresh", Text: "Refresh an ACME account's details from its CA.", Extra: account},
		{Name: "acmedeactivate", Text: "Deactivate an ACME account.", Extra: account},
		{Name: "acmenewcert", Text: "Order the node's certificate."},
		{Name: "acmerenew", Text: "Renew the node's certificate."},
		{Name: "acmerevoke", Text: "Revoke the node's certificate."},
		{Name: "clustercreate", Text: "Create a cluster on this node.", Aliases: map[string]string{"id": "clustername"}, Keys: MemberKeys(1).With(schema.Keys{
			"clustername":       schema.Named("pve-node").Long(15).Must().Help("The name of the cluster."),
			"token-coefficient": schema.Integer().Min(0).Else(125).Help("Stored in corosync.conf for compatibility; it does not affect failure detection."),
		})},
		{Name: "clusterjoin", Text: "Join a cluster.", Internal: true, Extra: internal("secret", "hostname"),
			Keys: MemberKeys(0).With(schema.Keys{"force": schema.Bool().Help("Do not refuse if the node is in a cluster, or is already in the cluster configuration.")})},
	}
	for _, name := range []string{"vncproxy", "termproxy", "spiceproxy", "vncshell", "spiceshell"} {
		all = append(all, Type{Name: name, Text: "Serve a console.", Internal: true,
			Extra: internal("path", "password", "hash", "width", "height", "serial", "mode", "command")})
	}
	return append(all, realmTypes()...)
}

func realmTypes() []Type {
	vanished := *definitions.Realms.Base["sync-defaults-options"].Format.Keys["remove-vanished"]
	sync := Type{Name: "auth-realm-sync", Text: "Synchronize users and groups from a realm's directory.", ID: schema.Text().Must().Help("Name of the authentication realm."), Keys: schema.Keys{
		"dry-run":         schema.Bool().Else(0).Help("Only show what would be changed; save nothing."),
		"enable-new":      schema.Bool().Else(1).Help("Enable newly synchronized users, so that they can log in."),
		"full":            schema.Bool().Help("Accepted for compatibility; has no effect."),
		"purge":           schema.Bool().Help("Accepted for compatibility; has no effect."),
		"remove-vanished": vanished.Else("none"),
		"scope":           schema.Choice("users", "groups", "both").Help("Whether to synchronize users, groups or both."),
	}}
	preview := sync
	preview.Name, preview.Text, preview.Internal = "auth-realm-sync-test", "Preview the synchronization of a realm without saving anything.", true
	return []Type{sync, preview}
}
