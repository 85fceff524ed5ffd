package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/dir"
)

const cephKind = "ceph"

// CephFS mounts the file system of a Ceph cluster, by the kernel or by FUSE.
func CephFS(run storage.Runner, tree pvefs.Tree) Plugin {
	return Plugin{Plugin: dir.Plugin{Run: run}, kind: cephKind, tree: tree, mount: Plugin.cephKernelMount}
}

// cephMonitors returns the monitors of an external cluster, separated by commas.
func cephMonitors(c *storage.Config) string {
	monitors := strings.FieldsFunc(c.Value("monhost"), func(r rune) bool { return strings.ContainsRune(" ,;", r) })
	for i := range monitors {
		if strings.Count(monitors[i], ":") > 1 {
			monitors[i] = bracketed(monitors[i])
		}
	}
	return strings.Join(monitors, ",")
}

func (p Plugin) cephKernelMount(c *storage.Config) (source string, options []string) {
	options = []string{"name=" + cmp.Or(c.Value("username"), "admin")}
	if secret, ok := p.secret("ceph/" + c.ID + ".secret"); ok {
		options = append(options, "secretfile="+secret)
	}
	if v := c.Value("fs-name"); v != "" {
		options = append(options, "fs="+v)
	}
	options = append(options, "recover_session=clean") // reconnect after an eviction
	return cephMonitors(c) + ":" + cmp.Or(c.Value("subdir"), "/"), options
}

// fstabOption matches the options that are meant for mount(8) and systemd. libfuse refuses them.
var fstabOption = lazyregexp.New(`^(|defaults|auto|noauto|nouser|_netdev|nofail|comment=.*|[xX]-.*)$`)

// mountCephFUSE runs ceph-fuse itself, because Ceph's mount helper hands its options to a shell.
// As with that helper, an option ceph.NAME=VALUE is a setting of Ceph, and the others are for FUSE.
func (p Plugin) mountCephFUSE(ctx context.Context, c *storage.Config) error {
	argv := []string{"ceph-fuse", c.Path(), "--id=" + cmp.Or(c.Value("username"), "admin"), "--client_mountpoint=" + cmp.Or(c.Value("subdir"), "/")}
	if secret, ok := p.secret("ceph/" + c.ID + ".secret"); ok {
		argv = append(argv, "--keyfile="+secret)
	}
	if monitors := cephMonitors(c); monitors != "" {
		argv = append(argv, "--mon_host="+monitors)
	}
	if v := c.Value("fs-name"); v != "" {
		argv = append(argv, "--client_fs="+v)
	}
	for option := range strings.SplitSeq(c.Value("options"), ",") {
		if setting, ok := strings.CutPrefix(option, "ceph."); ok {
			argv = append(argv, "--"+setting)
		} else if !fstabOption.MatchString(option) {
			argv = append(argv, "-o", option)
		}
	}
	if _, err := p.Run.Run(ctx, host.Command{Argv: argv}); err != nil {
		return err
	}
	// Without a mount, the content directories would be created on the node's own disk.
	if mounted, err := p.mounted(c); !mounted {
		return cmp.Or(err, fmt.Errorf("%w: ceph-fuse has not mounted '%s'; see /var/log/ceph", storage.ErrOffline, c.Path()))
	}
	return nil
}

func needsMount(err error) bool { return errors.Is(err, errNotMounted) || errors.Is(err, errDeadMount) }

// replaceCephMount mounts a CephFS, after detaching a mount whose client was evicted or has crashed.
// Other types keep a dead mount, because guests may have their disks open on it.
func (p Plugin) replaceCephMount(ctx context.Context, c *storage.Config) error {
	locks := cmp.Or(p.locks, "/run/etcpve")
	if err := os.MkdirAll(locks, 0o755); err != nil {
		return err
	}
	unlock, err := host.Flock(ctx, filepath.Join(locks, "pve-mount-"+c.ID))
	if err != nil {
		return err
	}
	defer unlock()
	if _, err = p.Status(ctx, c); !needsMount(err) { // another process was faster
		return err
	}
	if errors.Is(err, errDeadMount) {
		slog.Warn("mounting the storage again", "storage", c.ID, "err", err)
		if _, err := p.Run.Run(ctx, host.Command{Argv: []string{"umount", "--lazy", "--no-canonicalize", filepath.Clean(c.Path())}}); err != nil {
			return err
		}
	}
	return p.mountStorage(ctx, c)
}
