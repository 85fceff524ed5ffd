package tasks

import (
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// DraidKeys returns the keys of the layout of a distributed RAID.
func DraidKeys() schema.Keys {
	return schema.Keys{
		"data":   schema.Integer().Min(1).Must().Says("Data disks in each redundancy group."),
		"spares": schema.Integer().Min(0).Must().Says("Distributed spares."),
	}
}

// diskTypes set up and release the physical disks of a node.
func diskTypes() []Type {
	occupy := schema.Keys{
		"device":      schema.Text().Must().Says("The disk."),
		"add_storage": schema.Truth().Else(0).Says("Define a storage on it."),
	}
	vacate := schema.Keys{
		"cleanup-config": schema.Truth().Else(0).Says("Remove its storages from this node."),
		"cleanup-disks":  schema.Truth().Else(0).Says("Wipe its disks too."),
	}
	// The methods pass all their parameters on. The handlers take the name from the id.
	named := func(name, text string, keys schema.Keys) Type {
		return Type{Name: name, Text: text, ID: storageID("The name.").Must(), Keys: keys, Extra: internal("name", "node")}
	}
	disk := schema.Keys{"disk": schema.Matching(`^/dev/[a-zA-Z0-9\/]+$`).Must().Says("The device.")}
	resolved := schema.Keys{"disk": schema.Matching(`/dev/\S+`).Must().Says("The device.")}
	return []Type{
		{Name: "wipedisk", Text: "Wipe a disk or partition.", Keys: disk, Extra: resolved.With(internal("uuid"))},
		{Name: "diskinit", Text: "Write a GPT to an empty disk.", Extra: resolved,
			Keys: disk.With(schema.Keys{"uuid": schema.Matching(`[a-fA-F0-9\-]+`).Long(36).Says("That of the table.")})},
		named("lvmcreate", "Create a volume group on an empty disk.", occupy),
		named("lvmremove", "Remove an empty volume group.", vacate),
		named("lvmthincreate", "Create a thin pool on an empty disk.", occupy),
		named("lvmthinremove", "Remove an empty thin pool.", vacate.With(schema.Keys{"volume-group": storageID("Its volume group.").Must()})),
		named("dircreate", "Format an empty disk and mount it below /mnt/pve.",
			occupy.With(schema.Keys{"filesystem": schema.Choice("ext4", "xfs").Else("ext4").Says("Its file system.")})),
		named("dirremove", "Unmount a disk below /mnt/pve.", vacate),
		named("zfscreate", "Create a ZFS pool on empty disks.", occupy.Without("device").With(schema.Keys{
			"devices":      schema.Named("string-list").Must().Says("The disks."),
			"raidlevel":    schema.Choice("single", "mirror", "raid10", "raidz", "raidz2", "raidz3", "draid", "draid2", "draid3").Must().Says("How data is spread over them."),
			"ashift":       schema.Integer().Min(9).Max(16).Else(12).Says("Size of a sector, as a power of two."),
			"compression":  schema.Choice("on", "off", "gzip", "lz4", "lzjb", "zle", "zstd").Else("on").Says("How data is compressed."),
			"draid-config": schema.Nested(DraidKeys()).Says("Layout of a distributed RAID."),
		})),
		named("zfsremove", "Destroy a ZFS pool that has no datasets.", vacate),
	}
}

// MemberKeys returns the keys that describe a node of the cluster, which has at least so many votes.
func MemberKeys(votes float64) schema.Keys {
	return corosync.Linked(schema.Keys{
		"nodeid": schema.Integer().Min(1).Says("The id of the node, else the next free one."),
		"votes":  schema.Integer().Min(votes).Says("The votes of the node."),
	})
}

// nodeTypes are about a node's services, certificates, consoles and membership, and about realms.
func nodeTypes() []Type {
	service := schema.Text().Must().Says("The service.")
	account := schema.Keys{"account": schema.Text().Must().Says("The name of the ACME account."), "contact": schema.Text().Says("The contact addresses.")}
	all := []Type{
		{Name: "srvstart", Text: "Start a service.", ID: service, UndoneBy: "srvstop"},
		{Name: "srvstop", Text: "Stop a service.", ID: service, UndoneBy: "srvstart srvrestart"},
		{Name: "srvrestart", Text: "Restart a service.", ID: service},
		{Name: "srvreload", Text: "Reload a service. The id networking applies the network configuration.", ID: service},
		{Name: "aptupdate", Text: "Update the package index.", Keys: schema.Keys{
			"notify": schema.Truth().Else(0).Says("Tell people of newer packages, as notifications are set up."),
			"quiet":  schema.Truth().Else(0).Says("Accepted."),
		}},
		{Name: "acmeregister", Text: "Register an ACME account.", Internal: true, Extra: account},
		{Name: "acmeupdate", Text: "Change the contact of an ACME account.", Extra: account},
		{Name: "acmerefresh", Text: "Read an ACME account from its CA again.", Extra: account},
		{Name: "acmedeactivate", Text: "Deactivate an ACME account.", Extra: account},
		{Name: "acmenewcert", Text: "Order the node's certificate."},
		{Name: "acmerenew", Text: "Renew the node's certificate."},
		{Name: "acmerevoke", Text: "Revoke the node's certificate."},
		{Name: "clustercreate", Text: "Create a cluster on this node.", Aliases: map[string]string{"id": "clustername"}, Keys: MemberKeys(1).With(schema.Keys{
			"clustername":       schema.Named("pve-node").Long(15).Must().Says("The name of the cluster."),
			"token-coefficient": schema.Integer().Min(0).Else(125).Says("Kept in corosync.conf."),
		})},
		{Name: "clusterjoin", Text: "Join a cluster.", Internal: true, Extra: internal("secret", "hostname"),
			Keys: MemberKeys(0).With(schema.Keys{"force": schema.Truth().Says("Although the node has guests, or is defined already.")})},
	}
	for _, name := range []string{"vncproxy", "termproxy", "spiceproxy", "vncshell", "spiceshell"} {
		all = append(all, Type{Name: name, Text: "Serve a console.", Internal: true,
			Extra: internal("path", "password", "hash", "width", "height", "serial", "mode", "command")})
	}
	return append(all, realmTypes()...)
}

func realmTypes() []Type {
	vanished := *definitions.Realms.Base["sync-defaults-options"].Format.Keys["remove-vanished"]
	sync := Type{Name: "auth-realm-sync", Text: "Synchronize users and groups from a realm's directory.", ID: schema.Text().Must().Says("The realm."), Keys: schema.Keys{
		"dry-run":         schema.Truth().Else(0).Says("Only say what would be changed."),
		"enable-new":      schema.Truth().Else(1).Says("Let new users log in."),
		"full":            schema.Truth().Says("Accepted, and without effect."),
		"purge":           schema.Truth().Says("Accepted, and without effect."),
		"remove-vanished": vanished.Else("none"),
		"scope":           schema.Choice("users", "groups", "both").Says("What is brought."),
	}}
	preview := sync
	preview.Name, preview.Text, preview.Internal = "auth-realm-sync-test", "Synchronize a realm with dry-run.", true
	return []Type{sync, preview}
}
