package tracker

import (
	"path/filepath"
	"slices"
	"strconv"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/layout"
)

// isUnseen reports whether a record has nothing yet that comes from a configuration.
func isUnseen(r inventory.Record) bool {
	for key := range r.Identity {
		if key != inventoryfile.IDKey { // which a transaction gives in advance
			return false
		}
	}
	return len(r.Volumes) == 0
}

// correctCreation replaces the time at which a file was created if it describes a guest that has moved in from
// another installation, so that the guest keeps its backups from there. Such a file has disks of its own
// from the start, and that of a VM has a UUID too. Only a VM tells its true age.
func correctCreation(c *guest.Config, r *inventory.Record) {
	hasOwnDisk := slices.ContainsFunc(inventory.Mentions(c), func(m inventory.Mention) bool {
		owner := inventory.NamedAfter(m.Volume)
		return owner == c.VMID || owner == 0 && m.Attached && !m.Shares && !filepath.IsAbs(m.Volume)
	})
	isComplete := c.Kind == layout.LXC || inventory.Identities(c)["smbios1"] != ""
	if !isUnseen(*r) || !hasOwnDisk || !isComplete {
		return
	}
	meta, _ := c.Main.Values(c.Kind, "meta")              // an invalid one has no time
	created, _ := strconv.ParseInt(meta["ctime"], 10, 64) // 0 if there is none
	r.Created = min(r.Created, created)
}
