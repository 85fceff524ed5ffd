package replication

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/drives"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

var errNoLocalVolume = errors.New("the guest has no volume on a local storage to replicate")

// selectDrives returns the drives that a job copies. The catalog is that of the guest's node.
func selectDrives(tree *view.View, catalog storage.Catalog, c *guest.Config, j replica.Job, isRemote bool) (drives.Selection, error) {
	storages, err := tree.Storages()
	if err == nil {
		err = drives.CheckStorages(c, storages)
	}
	if err != nil {
		return drives.Selection{}, err
	}
	if isRemote {
		storages = drives.WithoutSharing(storages)
	}
	return drives.Select(c, storages, func(volume string) error { return volumes.CheckReplicable(catalog, j, volume) })
}

// checkHoldsCopy refuses a storage that cannot hold the copy of a guest.
func checkHoldsCopy(s *storage.Config, kind layout.Kind, isRemote bool) error {
	if err := s.Keeps(job.DiskContent(kind)); err != nil {
		return err
	}
	if s.Shared() && !isRemote {
		return fmt.Errorf("storage '%s' is shared, and so cannot hold a node's own copy", s.ID)
	}
	return nil
}

func (n Node) catalogOf(node string) storage.Catalog {
	n.Catalog.Node = node
	return n.Catalog
}

// CopyStorages returns the storages of a node that can hold the copy of a guest of this cluster.
func (n Node) CopyStorages(node string, kind layout.Kind) ([]*storage.Config, error) {
	all, err := n.catalogOf(node).Configs()
	return slices.DeleteFunc(all, func(s *storage.Config) bool { return checkHoldsCopy(s, kind, false) != nil }), err
}

// CheckJob returns why the runs of a new job within the cluster would fail, as far as the files tell.
// For a job without a target, it checks only the guest.
func (n Node) CheckJob(g layout.Guest, j replica.Job) error {
	tree := view.Of(n.Tree)
	c, _, err := tree.Guest(g)
	if err != nil {
		return err
	}
	selection, err := selectDrives(tree, n.catalogOf(g.Node), c, j, false)
	switch {
	case err != nil:
		return err
	case len(selection.Drives) == 0 && !drives.AwaitsAllocation(c):
		return errNoLocalVolume
	case j.Target == "":
		return nil
	}
	for _, drive := range selection.Drives {
		own, _, _ := drive.Storage()
		there, _, err := n.catalogOf(j.Target).Find(cmp.Or(j.Storage, own))
		if err == nil {
			err = checkHoldsCopy(there, g.Kind, false)
		}
		if err != nil {
			return fmt.Errorf("%w; choose another target storage", err)
		}
	}
	return nil
}
