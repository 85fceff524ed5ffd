package volumes

import (
	"errors"
	"fmt"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/storage"
)

// IsStreamed reports whether a volume travels as its storage's own snapshot streams: on ZFS and
// Btrfs, to a storage of the same type. A mirror writes blocks, so never with mode sync.
func IsStreamed(catalog storage.Catalog, volume string, j replica.Job) bool {
	if j.Sync {
		return false
	}
	at, r := catalog.Replicator(volume)
	if r == nil || j.Storage == "" {
		return r != nil && j.Target != replica.Remote // which does not trust a storage's stream
	}
	catalog.Node = j.Target
	there, _, err := catalog.Find(j.Storage)
	return err == nil && there.Type == at.Config.Type
}

// CheckReplicable refuses a volume that cannot be replicated by a job.
func CheckReplicable(catalog storage.Catalog, j replica.Job, volume string) error {
	at, err := catalog.Locate(volume)
	switch {
	case err != nil:
		return err
	case at.Volume.Content != storage.Images:
		return errors.New("it is not a disk image")
	case at.Volume.VMID != j.VMID:
		return fmt.Errorf("it belongs to guest %d", at.Volume.VMID)
	case at.Volume.IsBase:
		return errors.New("it is the base volume of a template")
	case at.Volume.Format == storage.Subvol && !IsStreamed(catalog, volume, j):
		return errors.New("a directory can only be replicated from ZFS to ZFS, or from Btrfs to Btrfs, within the cluster")
	}
	return nil
}
