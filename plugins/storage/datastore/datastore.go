// Package datastore implements the storage type "datastore": deduplicated backups in a local
// directory, in the format of Proxmox Backup Server. Backups share chunks across guests.
package datastore

import (
	"context"
	"fmt"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/local"
	"etcpve/agents/storage/mounts"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/depot"
	"etcpve/plugins/storage/dir"
)

// Plugin is the type.
type Plugin struct{ depot.Depot }

var _ interface {
	storage.Plugin
	storage.DamageFinder
} = Plugin{}

// New returns the type. Keys are below the tree.
func New(tree pvefs.Tree) Plugin {
	return Plugin{depot.Depot{Tree: tree, Open: func(c *storage.Config, user string) (datastore.Store, error) {
		if _, err := checkIdentity(tree, c); err != nil {
			return nil, err
		}
		return local.Open(c.Path(), user)
	}}}
}

// Path returns the directory of a backup.
func (Plugin) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	if snapshot != "" {
		return "", fmt.Errorf("snapshots of backups are %w", storage.ErrUnsupported)
	}
	s, err := c.Snapshot(v)
	if err != nil {
		return "", err
	}
	return local.Path(c.Path(), s)
}

// Activate fails unless the directory holds the storage's datastore, which it creates for a new storage.
func (p Plugin) Activate(ctx context.Context, c *storage.Config) error {
	if err := p.findOrCreate(ctx, c); err != nil {
		return err
	}
	if err := activateDirectory(ctx, c, false); err != nil {
		return err
	}
	if namespace := c.Value("namespace"); namespace != "" { // clients of a served datastore cannot create it
		if store, err := local.Open(pathOf(c), ""); err == nil {
			_ = store.MakeNamespace(ctx, namespace) // a read-only datastore stays usable; a backup reports the error
		}
	}
	return nil
}

// Prepare makes what Proxmox Backup Server needs to take over the directory. Whatever is left
// undone is made by the next garbage collection, so errors are ignored: a full or read-only
// datastore must stay usable for restores.
func (Plugin) Prepare(ctx context.Context, c *storage.Config) {
	ctx, cancel := context.WithTimeout(ctx, prepareWait)
	defer cancel()
	_ = local.Complete(ctx, pathOf(c))
}

// prepareWait limits the time for making chunk directories.
const prepareWait = 15 * time.Second

// Deactivate forgets the identity of a storage that was removed. The datastore stays.
func (p Plugin) Deactivate(ctx context.Context, c *storage.Config) error {
	return forgetUnlessSaved(ctx, p.Tree, c)
}

// Status asks the file system, if the datastore is there.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	if _, err := checkIdentity(p.Tree, c); err != nil {
		return storage.Status{}, err
	}
	return dir.Plugin{}.Status(ctx, c)
}

// Damage reports a datastore that takes no backups. It stays active for restores.
func (Plugin) Damage(_ context.Context, c *storage.Config) (string, error) {
	return mounts.Read().WhyUnwritable(c.Path(), mounts.WritesUnlessRO), nil
}
