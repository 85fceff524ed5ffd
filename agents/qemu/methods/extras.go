package methods

import (
	guests "etcpve/agents/guest/methods"
	config "etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// extras are what QEMU adds to methods that all guests have.
func extras() map[string]guests.Extra {
	skip := schema.Keys{"skiplock": guests.SkipLock()}
	return map[string]guests.Extra{
		"list":     {Keys: schema.Keys{"full": schema.Truth().Says("Ask each QEMU what it does: paused, prelaunch and so on.")}},
		"start":    starting(),
		"stop":     stopping(),
		"shutdown": {Root: "keepActive", Keys: skip.With(schema.Keys{"keepActive": keepActive()})},
		"resume":   {Root: "nocheck"},
		"set": {Keys: skip.With(importing()).With(schema.Keys{
			"force": schema.Truth().Needs("delete").Says("Remove the data of disks too."),
		})},
		"snapshot": {Keys: schema.Keys{"vmstate": schema.Truth().Says("Save the memory of a running VM too.")}},
		"destroy":  {Keys: skip},
		"clone": {Keys: schema.Keys{
			"name":   schema.Named("dns-name").Says("Name of the clone."),
			"format": imageFormat(),
		}},
		"template": {Keys: schema.Keys{"disk": schema.Choice(guests.Drives(layout.QEMU)...).Says("Convert this disk only.")}},
		"resize":   {Keys: skip},
		"migrate": {Root: "force migration_type migration_network", Keys: schema.Keys{
			"with-local-disks":     schema.Truth().Says("Move the disks of a VM that runs, too."),
			"targetstorage":        schema.Named("storage-pair-list").Says("Storages for the disks: FROM:TO pairs, a single one for all others, or 1 for the same."),
			"force":                schema.Truth().Says("Move a stopped VM that uses devices of the node."),
			"migration_network":    schema.Named("CIDR").Says("The network to use, by default that of datacenter.cfg or of the cluster."),
			"migration_type":       schema.Choice("secure", "insecure").Says("Accepted; everything is encrypted always."),
			"with-conntrack-state": schema.Truth().Else(0).Says("Take along the connections that the firewall tracks for a running VM."),
		}},
	}
}

func imageFormat() *schema.Property {
	return schema.Choice("raw", "qcow2", "vmdk").Says("Format of the image.")
}

// importing are the disks, which may ask for a copy of an image.
func importing() schema.Keys {
	keys := schema.Keys{}
	for _, key := range guests.Drives(layout.QEMU) {
		rule := *config.Keys(layout.QEMU)[key]
		rule.Format.Keys = rule.Format.Keys.With(schema.Keys{"import-from": schema.Named("pve-volume-id-or-absolute-path")})
		keys[key] = &rule
	}
	return keys
}

// Settable are the settings that users give a VM.
func Settable() schema.Keys { return guests.Settable(layout.QEMU).With(importing()) }
