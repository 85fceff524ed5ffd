package privilege

import (
	"errors"
	"io/fs"

	"etcpve/agents/storage"
	"etcpve/cfs/layout"
)

// OriginOf says who may have written a backup. Users can upload templates, and can send backups
// to a datastore that is served. All other backups were made by a node.
func (j Authorizer) OriginOf(volume string) Origin {
	at, err := j.Storages.Locate(volume)
	if err != nil || at.Volume.Content != storage.Backup || at.Config.Bool("serve") {
		return FromUpload
	}
	return FromGuest
}

// RestoreFirewall authorizes the firewall rules that a backup brings, "" if it has none.
func (j Authorizer) RestoreFirewall(origin Origin, rules string) error {
	if origin == FromGuest || rules == "" {
		return nil
	}
	now, err := j.Tree.ReadFile(layout.FirewallPath(j.VMID))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if string(now) == rules {
		return nil
	}
	return j.Has(false, "VM.Config.Network")
}
