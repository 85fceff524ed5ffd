package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/storage/hang"
	"etcpve/agents/storage/mounts"
)

// guardOf returns the guard of a storage. Other settings for the connection make it another storage.
func (c Catalog) guardOf(s *Config, p Plugin) hang.Guarded {
	key, name := c.guardKey(s), "storage '"+s.ID+"'"
	g := hang.Guarded{Check: func(ctx context.Context) error {
		_, err := p.Status(ctx, s)
		return err
	}}
	if path := s.Path(); path != "" {
		g = c.guardOfFileSystem(key, name, path)
		g.Check = func(ctx context.Context) error { return c.probeDirectories(ctx, s) }
	} else {
		g.Guard = hang.For(key, name, "", hang.CommandLimit)
	}
	return c.askingTheAgent(g)
}

// guardKey is the key of a storage's guard. Those of its directories on other file systems begin with it.
func (c Catalog) guardKey(s *Config) string {
	return fmt.Sprintln(c.Tree.Dir(), s.ID, s.location(), s.Path())
}

func (c Catalog) askingTheAgent(g hang.Guarded) hang.Guarded {
	text := hang.Error{Name: g.Name}.Error()
	g.IsReportedHung = func() bool {
		status, _ := c.Tree.ReadFile(filepath.Join(".status/nodes", c.Node, File)) // without it nothing is known
		return strings.Contains(string(status), ": "+text)
	}
	return g
}

// probeDirectories asks the file systems of all directories that the activation of a storage touches.
func (c Catalog) probeDirectories(ctx context.Context, s *Config) error {
	table := mounts.Read()
	err := table.Probe(ctx, s.Path(), c.Tree)
	if s.Content().HasGuests() {
		images, _ := s.Subdir(Images)        // the storage has a path
		_ = table.Probe(ctx, images, c.Tree) // it need not exist
	}
	return err
}

// guardOfPath returns the guard of a file or directory that is named by its absolute path.
func (c Catalog) guardOfPath(path string) hang.Guarded {
	return c.guardOfFileSystem(fmt.Sprintln(c.Tree.Dir(), path), "'"+path+"'", path)
}

// guardOfFileSystem returns a guard that probes the file system of a path.
func (c Catalog) guardOfFileSystem(key, name, path string) hang.Guarded {
	return hang.Guarded{Guard: hang.For(key, name, path, hang.StatfsLimit), Check: func(ctx context.Context) error { return mounts.Read().Probe(ctx, path, c.Tree) }}
}

func statfs(path string) error { return unix.Statfs(path, &unix.Statfs_t{}) }

func (at Located) guarded() hang.Guarded {
	if at.catalog == nil {
		return Catalog{}.guardOf(at.Config, at.Plugin)
	}
	return at.catalog.guardOf(at.Config, at.Plugin)
}

// DependOn has the status of an overdue run name the storage of a volume ID or path, if that hangs.
func (c Catalog) DependOn(ctx context.Context, volume string) {
	reconcile.DependsOn(ctx, volume, func() error {
		if filepath.IsAbs(volume) {
			return c.guardOfPath(volume).Fault()
		}
		at, err := c.Locate(volume)
		if err != nil {
			return nil // its storage has gone
		}
		return at.guarded().Fault()
	})
}

// Inspect calls read, which looks at a volume ID or an absolute path and changes nothing. It returns
// ErrOffline instead of waiting for a storage that hangs.
func Inspect[T any](ctx context.Context, c Catalog, volume string, read func(context.Context) (T, error)) (value T, err error) {
	if filepath.IsAbs(volume) {
		return inspectPath(ctx, c, volume, read)
	}
	at, err := c.Locate(volume)
	if err != nil {
		return value, err
	}
	return callFor(ctx, at, at.fileOrDir(), read)
}

// inspectPath also passes the guard of the storage that a path lies in, because the agent probes that all the time.
func inspectPath[T any](ctx context.Context, c Catalog, path string, read func(context.Context) (T, error)) (T, error) {
	own := func(ctx context.Context) (T, error) { return hang.Call(ctx, c.guardOfPath(path), read) }
	all, _ := c.Configs() // without them, the path has only its own guard
	for _, s := range all {
		if s.Path() != "" && strings.HasPrefix(path+"/", filepath.Clean(s.Path())+"/") {
			return hang.Call(ctx, c.guardOf(s, c.Plugins[s.Type]), own)
		}
	}
	return own(ctx)
}

// hungDirectories returns an error for each directory of an active storage that is on another file system which hangs.
func (c Catalog) hungDirectories(ctx context.Context, s *Config) (hung []string) {
	for _, content := range s.Content().General() {
		dir, err := s.Subdir(content)
		if err != nil {
			continue
		}
		_, err = callFor(ctx, c.locateStorage(s, c.Plugins[s.Type]), dir, func(context.Context) (any, error) { return nil, statfs(dir) })
		if errors.Is(err, ErrOffline) {
			hung = append(hung, err.Error())
		}
	}
	return slices.Compact(hung)
}

// CheckResponds returns ErrOffline if the file system of a volume ID or an absolute path hangs.
// A storage without a file system is not asked, because that takes a command.
func (c Catalog) CheckResponds(ctx context.Context, volume string) error {
	path := volume
	if !filepath.IsAbs(volume) {
		at, err := c.Locate(volume)
		if err != nil || at.Config.Path() == "" {
			return err
		}
		path = at.fileOrDir()
	}
	_, err := Inspect(ctx, c, volume, func(context.Context) (any, error) {
		_, _ = statfs(filepath.Dir(path)), statfs(path) // an error is an answer too, but may come from the kernel's cache
		return nil, nil
	})
	return err
}

// fileOrDir returns the path of a volume on a storage with a file system, or else that of its directory, or "".
func (at Located) fileOrDir() string {
	dir, err := at.Config.Subdir(at.Volume.Content)
	if err != nil || at.Plugin == nil {
		return ""
	}
	if path, err := at.Plugin.Path(at.Config, at.Volume, ""); err == nil && filepath.IsAbs(path) {
		return path
	}
	return dir
}

// callFor is call for a path in a storage, which may be "". If that leads to another file system, as an NFS mount
// on /var/lib/vz/dump or a linked ISO image does, it gets a guard of its own: a hang there leaves the rest usable.
func callFor[T any](ctx context.Context, at Located, path string, do func(context.Context) (T, error)) (T, error) {
	return hang.Call(ctx, at.guarded(), func(ctx context.Context) (T, error) {
		exit, target := at.Config.Exit(path)
		if exit == "" {
			return do(ctx)
		}
		name := fmt.Sprintf("'%s' of storage '%s'", exit, at.Config.ID)
		c := cmp.Or(at.catalog, &Catalog{})
		return hang.Call(ctx, c.askingTheAgent(c.guardOfFileSystem(c.guardKey(at.Config)+exit+target, name, target)), do)
	})
}

// Exit returns the first symbolic link or mount point on the way from the directory of a storage to
// a path in it, and where that leads, or "" if there is none. It touches only the storage's own file system.
func (c *Config) Exit(path string) (exit, target string) {
	at := filepath.Clean(c.Path())
	below, isInside := strings.CutPrefix(filepath.Clean(path), at+"/")
	if !isInside {
		return "", ""
	}
	table := mounts.Read()
	for name := range strings.SplitSeq(below, "/") {
		at += "/" + name
		if table.IsMountPoint(at) {
			return at, at
		}
		if target, err := os.Readlink(at); err == nil && filepath.IsAbs(target) {
			return at, filepath.Clean(target)
		} else if err == nil {
			return at, filepath.Join(filepath.Dir(at), target)
		}
	}
	return "", ""
}

// ReadableProgram returns the path of a script, given as a volume ID or a path, once its storage has answered a read.
// If exec(2) had to wait for that, it would block the thread that has forked, and Go's next garbage collection the whole process.
func (c Catalog) ReadableProgram(ctx context.Context, volume string) (string, error) {
	return Inspect(ctx, c, volume, func(context.Context) (string, error) {
		path, err := c.Path(volume)
		if err != nil {
			return "", err
		}
		if f, err := os.Open(path); err == nil { // the attempt to run it says what is wrong
			_, _ = f.Read(make([]byte, 1))
			f.Close()
		}
		return path, nil
	})
}

// Activate makes the storage of a volume usable. Every change of a volume begins with it, so none
// begins on a storage that is known to hang.
func (at Located) Activate(ctx context.Context) error {
	err := at.guarded().Run(ctx, func(ctx context.Context) error {
		if err := cmp.Or(at.catalog, &Catalog{}).checkHome(at.Config); err != nil {
			return err
		}
		return at.Plugin.Activate(ctx, at.Config)
	})
	if content := at.Volume.Content; err != nil || at.catalog == nil || content == "" || content == Images || content == Rootdir {
		return err
	}
	return at.catalog.CheckResponds(ctx, at.ID.String())
}

// ListImages returns the images of a guest on an active storage.
func (c Catalog) ListImages(ctx context.Context, s *Config, vmid uint32) ([]Info, error) {
	return c.locateStorage(s, c.Plugins[s.Type]).list(ctx, Query{Content: Images, VMID: vmid})
}

// locateStorage returns a Located without a volume.
func (c Catalog) locateStorage(s *Config, p Plugin) Located {
	return Located{ID: ID{Storage: s.ID}, Config: s, Plugin: p, catalog: &c}
}

func (at Located) list(ctx context.Context, q Query) ([]Info, error) {
	dir, _ := at.Config.Subdir(q.Content) // "" for a storage without a file system
	return callFor(ctx, at, dir, func(ctx context.Context) ([]Info, error) {
		if err := at.checkLinks(ctx, dir, q); err != nil {
			return nil, err
		}
		return at.Plugin.List(ctx, at.Config, q)
	})
}

// checkLinks returns ErrOffline if a listing of a directory would follow a link to a file system that hangs.
func (at Located) checkLinks(ctx context.Context, dir string, q Query) error {
	if isImages := q.Content == Images || q.Content == Rootdir; isImages && q.VMID != 0 {
		return at.checkLink(ctx, filepath.Join(dir, fmt.Sprint(q.VMID)))
	}
	entries, _ := os.ReadDir(dir) // the listing reports an error
	for _, e := range entries {
		if e.Type()&os.ModeSymlink == 0 {
			continue
		}
		if err := at.checkLink(ctx, filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (at Located) checkLink(ctx context.Context, path string) error {
	if exit, _ := at.Config.Exit(path); exit == "" {
		return nil
	}
	_, err := callFor(ctx, at, path, func(context.Context) (any, error) {
		_ = statfs(path) // an error is an answer too
		return nil, nil
	})
	return err
}

// Status says how full an active storage is.
func (c Catalog) Status(ctx context.Context, s *Config) (Status, error) {
	p := c.Plugins[s.Type]
	if p == nil {
		return Status{}, fmt.Errorf("storage '%s': type '%s' is not supported", s.ID, s.Type)
	}
	return hang.Status(ctx, c.guardOf(s, p), func(ctx context.Context) (Status, error) {
		if err := cmp.Or(c.checkHome(s), c.checkKey(s)); err != nil {
			return Status{}, err
		}
		return p.Status(ctx, s)
	})
}

// Hung returns an error that names a storage which this process has used and which does not answer; see hang.Any.
func Hung() error { return hang.Any() }

// probeInterval is how often the agent probes the file systems of active storages. With hang.StatfsLimit
// it bounds how long the status of an idle guest stays silent about a hang.
const probeInterval = 3 * time.Second

// probeFileSystems runs until ctx ends.
func (a *Agent) probeFileSystems(ctx context.Context) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		a.mu.Lock()
		for _, s := range a.active {
			if s.Path() != "" {
				a.guardOf(s, a.Plugins[s.Type]).StartProbe()
				hang.ProbeBelow(a.guardKey(s))
			}
		}
		a.mu.Unlock()
	}
}
