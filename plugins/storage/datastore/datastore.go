// Package datastore implements the storage type "datastore": deduplicated backups in a local
// directory, in the format of Proxmox Backup Server. Backups share chunks across guests.
package datastore

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/local"
	"etcpve/plugins/storage/depot"
	"etcpve/plugins/storage/dir"
)

// Plugin is the type.
type Plugin struct{ depot.Depot }

var _ storage.Plugin = Plugin{}

// New returns the type. Keys are below the tree.
func New(tree string) Plugin {
	return Plugin{depot.Depot{Tree: tree, Open: func(c *storage.Config, user string) (datastore.Store, error) { return local.Open(c.Path(), user) }}}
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

// Activate makes the datastore, unless the directory has to be there and is not.
func (Plugin) Activate(ctx context.Context, c *storage.Config) error {
	plain := *c
	plain.Values = maps.Clone(c.Values)
	plain.Values["create-subdirs"] = "0" // those are for files
	if err := (dir.Plugin{}).Activate(ctx, &plain); err != nil {
		return err
	}
	path := filepath.Clean(c.Path())
	if err := local.Create(path); err != nil {
		return err
	}
	if namespace := c.Value("namespace"); namespace != "" { // clients of a served datastore cannot create it
		if store, err := local.Open(path, ""); err == nil {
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
	_ = local.Complete(ctx, filepath.Clean(c.Path()))
}

// prepareWait limits the time for making chunk directories.
const prepareWait = 15 * time.Second

// Deactivate has nothing to undo.
func (Plugin) Deactivate(context.Context, *storage.Config) error { return nil }

// Status asks the file system.
func (Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	return dir.Plugin{}.Status(ctx, c)
}
