// Package zfs implements the storage type "zfs" (ZFS over iSCSI): zvols on a server, which QEMU
// opens as LUNs.
//
// It runs the commands of plugins/storage/zfspool on the server, quoted, over SSH with the key
// priv/zfs/PORTAL_id_rsa, and exports each volume as a LUN. The LUN number is looked up at
// activation and cached on the node.
package zfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/target"
	"etcpve/plugins/storage/zfspool"
)

// Plugin is the type.
type Plugin struct {
	run    storage.Runner
	tree   pvefs.Tree // the cluster file system, with the keys
	active string     // the directory that says which LUN an active volume has
}

// Active is where nodes keep which LUN an active volume has.
const Active = "/run/etcpve/zfs"

// New returns the type. Keys are below the tree.
func New(run storage.Runner, tree pvefs.Tree, active string) Plugin { return Plugin{run, tree, active} }

var _ interface {
	storage.Plugin
	storage.Snapshotter
	storage.RollbackChecker
	storage.Holdable
	storage.Cloner
	storage.Resizer
	storage.Sizer
	storage.Renamer
	storage.Blockdever
	storage.VolumeActivator
	storage.Featured
} = Plugin{}

// A server carries out commands where the pool is.
type server struct {
	run storage.Runner
	key string
	to  string
}

// Run runs a command. SSH gives all words to a shell, as one line.
func (s server) Run(ctx context.Context, c host.Command) ([]byte, error) {
	line := make([]string, len(c.Argv))
	for i, word := range c.Argv {
		line[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	c.Argv = []string{"ssh", "-o", "BatchMode=yes", "-i", s.key, s.to, "--", strings.Join(line, " ")}
	return s.run.Run(ctx, c)
}

// server returns the way to the server of a storage: the host of its portal.
func (p Plugin) server(c *storage.Config) server {
	name := target.Host(c)
	return server{p.run, p.tree.Path("priv/zfs", name+"_id_rsa"), "root@" + name}
}

func (p Plugin) pool(c *storage.Config) zfspool.Plugin { return zfspool.New(p.server(c)) }

// luns returns what knows the LUNs of a storage.
func (p Plugin) luns(c *storage.Config) (lio, error) {
	if provider := c.Value("iscsiprovider"); provider != "LIO" {
		return lio{}, fmt.Errorf("storage '%s': iscsiprovider '%s' is not supported, only LIO", c.ID, provider)
	}
	return lio{p.server(c), c}, nil
}

// Parse understands a volume name.
func (Plugin) Parse(name string) (storage.Volume, error) {
	return storage.BlockForm{Type: "zfs", Names: "vm|base", Bases: "base"}.Parse(name)
}

// Features says what can be done with volumes.
func (p Plugin) Features(c *storage.Config) storage.Features { return p.pool(c).Features(c) }

// lunFile is where the LUN of an active volume is kept.
func (p Plugin) lunFile(c *storage.Config, v storage.Volume) string {
	return filepath.Join(p.active, c.ID, v.File)
}

func (p Plugin) lun(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	if snapshot != "" {
		return "", fmt.Errorf("using a snapshot as a disk is %w", storage.ErrUnsupported)
	}
	text, err := os.ReadFile(p.lunFile(c, v))
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("volume '%s' is not active", v.Name)
	}
	return strings.TrimSpace(string(text)), err
}

// Path returns the address of a volume that is active.
func (p Plugin) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	lun, err := p.lun(c, v, snapshot)
	return target.Address(c, lun), err
}

// Blockdev returns how QEMU opens a volume that is active.
func (p Plugin) Blockdev(c *storage.Config, v storage.Volume, snapshot string) (map[string]any, error) {
	lun, err := p.lun(c, v, snapshot)
	if err != nil {
		return nil, err
	}
	return target.Node(c, lun)
}

// ActivateVolume asks which LUN a volume has.
func (p Plugin) ActivateVolume(ctx context.Context, c *storage.Config, v storage.Volume, snapshot string) error {
	if snapshot != "" {
		return fmt.Errorf("using a snapshot as a disk is %w", storage.ErrUnsupported)
	}
	luns, err := p.luns(c)
	if err != nil {
		return err
	}
	lun, err := luns.ensure(ctx, v.File)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(p.lunFile(c, v)), 0o755); err != nil {
		return err
	}
	return os.WriteFile(p.lunFile(c, v), []byte(lun+"\n"), 0o644)
}

// DeactivateVolume leaves the note of the LUN, for a guest may be using it. Whoever opens the
// volume next asks again.
func (Plugin) DeactivateVolume(context.Context, *storage.Config, storage.Volume, string) error {
	return nil
}

// forget removes that note.
func (p Plugin) forget(c *storage.Config, v storage.Volume) error {
	if err := os.Remove(p.lunFile(c, v)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Activate sees whether the portal answers.
func (p Plugin) Activate(ctx context.Context, c *storage.Config) error {
	if _, err := p.luns(c); err != nil {
		return err
	}
	return target.Online(ctx, target.Portal(c))
}

// Deactivate has nothing to undo.
func (Plugin) Deactivate(context.Context, *storage.Config) error { return nil }

// Status asks for the data set that holds the volumes.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	return p.pool(c).Usage(ctx, c)
}

// List returns the volumes of guests.
func (p Plugin) List(ctx context.Context, c *storage.Config, q storage.Query) ([]storage.Info, error) {
	all, err := p.pool(c).List(ctx, c, q)
	var ours []storage.Info
	for _, i := range all {
		if _, err := p.Parse(i.Name); err == nil { // not a container's
			ours = append(ours, i)
		}
	}
	return ours, err
}

// Size returns the size of a volume in bytes.
func (p Plugin) Size(ctx context.Context, c *storage.Config, v storage.Volume) (int64, error) {
	return p.pool(c).Size(ctx, c, v)
}
