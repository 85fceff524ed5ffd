// Package dir implements the storage type "dir", whose volumes are files below a directory.
//
// The types nfs, cifs, cephfs and btrfs embed its Plugin. Images are created and changed with
// qemu-img, and listed without it.
package dir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/hang"
	"etcpve/agents/storage/mounts"
	"etcpve/agents/storage/space"
	"etcpve/cfs/layout/mounttable"
)

// Plugin keeps volumes as files.
type Plugin struct {
	Run  storage.Runner
	Zone *time.Location // of the times in the names of backups; nil for the node's own
}

var _ interface {
	storage.Plugin
	storage.Snapshotter
	storage.Chainer
	storage.RollbackChecker
	storage.Cloner
	storage.Resizer
	storage.Sizer
	storage.Exporter
	storage.Renamer
	storage.Locator
	storage.Featured
	storage.DamageFinder
} = Plugin{}

// Parse understands a volume name.
func (Plugin) Parse(name string) (storage.Volume, error) { return storage.ParseFile(name) }

// Features says what can be done with volumes.
func (Plugin) Features(c *storage.Config) storage.Features {
	images := func(state string, formats ...string) (all []string) {
		for _, f := range formats {
			all = append(all, state+":"+f)
		}
		return all
	}
	disks := []string{"qcow2", "raw", "vmdk"}
	every := append(slices.Clone(disks), "subvol")
	kept := []string{"qcow2"}
	if shares(c) {
		kept = append(kept, "raw")
	}
	return storage.Features{
		"snapshot":   append(images("current", kept...), images("snap", kept...)...),
		"clone":      images("base", disks...),
		"template":   images("current", every...),
		"copy":       slices.Concat(images("base", every...), images("current", every...), images("snap", kept...)),
		"sparseinit": slices.Concat(images("base", disks...), images("current", disks...)),
		"rename":     images("current", every...),
	}
}

// Path returns the file of a volume. A snapshot is inside the file, unless it is
// one of a chain, or a copy.
func (Plugin) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	apart := snapshot != "" && (chained(c, v) || shared(c, v))
	if snapshot != "" && v.Format != "qcow2" && !apart {
		return "", errors.New("can't snapshot this image format")
	}
	dir, err := c.Subdir(v.Content)
	if err != nil {
		return "", err
	}
	if v.Content == storage.Images {
		dir = imageDir(dir, v.VMID)
	}
	if apart {
		return filepath.Join(dir, stateFile(v, snapshot)), nil
	}
	return filepath.Join(dir, v.File), nil
}

func imageDir(images string, vmid uint32) string {
	return filepath.Join(images, fmt.Sprint(vmid))
}

// Activate creates the directories of the content types.
func (Plugin) Activate(ctx context.Context, c *storage.Config) error {
	path := c.Path()
	if path == "" {
		return errors.New("storage definition has no path")
	}
	create := func(key string) bool { return !off(c, "mkdir") && !off(c, key) }
	if err := mountpoint(c); err != nil {
		return err
	}
	if create("create-base-path") {
		if err := ensureDir(ctx, path, storage.Directory); err != nil {
			return err
		}
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return fmt.Errorf("unable to activate storage '%s' - directory '%s' does not exist or is unreachable", c.ID, path)
	}
	return subdirs(ctx, c, create("create-subdirs"))
}

// ensureDir creates a missing directory, unless the look for it has hung. After "umount -l" of a
// hung storage the directory would appear below the mount point, on the node's own disk.
func ensureDir(ctx context.Context, path string, mkdir func(string) error) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil
	}
	if err := hang.CheckAbandoned(ctx); err != nil {
		return err
	}
	return mkdir(path)
}

// subdirs refuses one directory for two types of content, where nobody could
// tell a file's type, and creates those that are missing.
func subdirs(ctx context.Context, c *storage.Config, create bool) error {
	taken := map[string]string{}
	for _, content := range c.Content().General() {
		if content == storage.Rootdir {
			content = storage.Images // root directories are images too
		}
		dir, err := c.Subdir(content)
		if err != nil {
			return err
		}
		exit, target := c.Exit(dir)
		real := target + strings.TrimPrefix(filepath.Clean(dir), exit)
		if exit == "" || content == storage.Images { // another file system may hang while this one works
			if real, err = prepareSubdir(ctx, dir, content, create); err != nil {
				return err
			}
		}
		if before := taken[real]; real != "" && before != "" && before != content {
			return fmt.Errorf("storage '%s' uses directory %s for multiple content types", c.ID, real)
		}
		taken[real] = content
	}
	return nil
}

// prepareSubdir returns the real path of the directory for a type of content, or "" if there is none.
func prepareSubdir(ctx context.Context, dir, content string, create bool) (real string, err error) {
	switch {
	case !create:
	case slices.Contains([]string{storage.ISO, storage.Vztmpl, storage.Import}, content):
		err = ensureDir(ctx, dir, storage.Directory)
	default: // disks, backups and snippets hold secrets of guests
		err = ensureDir(ctx, dir, func(dir string) error { return os.MkdirAll(dir, 0o750) })
	}
	real, _ = filepath.EvalSymlinks(dir)
	return real, err
}

// off reports whether a setting that is on by default is switched off.
func off(c *storage.Config, key string) bool { return c.Value(key) != "" && !c.Bool(key) }

// mountpoint refuses to use the directory that something is yet to be mounted
// on: files would go below the mount.
func mountpoint(c *storage.Config) error {
	value := c.Value("is_mountpoint")
	if value == "" || slices.Contains([]string{"no", "0", "off", "false"}, value) {
		return nil
	}
	path := c.Path()
	if filepath.IsAbs(value) {
		path = value
	}
	mounted := false
	real, err := filepath.EvalSymlinks(path)
	if err == nil {
		var table mounttable.Table
		table, err = mounttable.Read(mounttable.Own)
		mounted = table.IsMountPoint(real)
	}
	if (err == nil || errors.Is(err, os.ErrNotExist)) && !mounted {
		err = fmt.Errorf("unable to activate storage '%s' - directory is expected to be a mount point but is not mounted: '%s'", c.ID, path)
	}
	return err
}

// Deactivate has nothing to undo.
func (Plugin) Deactivate(context.Context, *storage.Config) error { return nil }

// Status asks the file system.
func (Plugin) Status(_ context.Context, c *storage.Config) (storage.Status, error) {
	if err := mountpoint(c); err != nil {
		return storage.Status{}, err
	}
	var fs syscall.Statfs_t
	if err := syscall.Statfs(c.Path(), &fs); err != nil {
		return storage.Status{}, fmt.Errorf("%s: %w", c.Path(), err)
	}
	block := int64(fs.Bsize)
	return storage.Status{
		Total:     int64(fs.Blocks) * block,
		Used:      int64(fs.Blocks-fs.Bfree) * block,
		Available: int64(fs.Bavail) * block,
	}, nil
}

// Damage reports a storage that takes no writes. It stays active, so that its volumes can be copied off.
func (Plugin) Damage(_ context.Context, c *storage.Config) (string, error) {
	content, use := storage.Images, mounts.Writes
	if !c.Content().HasGuests() {
		content, use = storage.Backup, mounts.WritesUnlessRO
	}
	path, err := c.Subdir(content)
	if err != nil {
		return "", err
	}
	isWritten := c.Content().HasGuests() || c.Content().Has(storage.Backup)
	if exit, _ := c.Exit(path); exit != "" || !isWritten { // another file system may hang
		path, use = c.Path(), mounts.Reads
	}
	return mounts.Read().WhyUnwritable(path, use), nil
}

// Room leaves the file system's reserve free.
func (Plugin) Room(_ context.Context, c *storage.Config) (space.Room, error) {
	u, err := space.OfFiles(c.Path())
	return u.Room(), err
}

func (p Plugin) zone() *time.Location { return cmp.Or(p.Zone, host.Location()) }
