package storage

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/reconcile"
)

// guardOf returns the guard of a storage. Other settings for the connection make it another storage.
func (c Catalog) guardOf(s *Config, p Plugin) guarded {
	key, name := fmt.Sprintln(c.Tree, s.ID, s.location(), s.Path()), "storage '"+s.ID+"'"
	if path := s.Path(); path != "" {
		return guardOfFileSystem(key, name, path)
	}
	return guarded{guardFor(key, name, "", commandLimit), func(ctx context.Context) error {
		_, err := p.Status(ctx, s)
		return err
	}}
}

// guardOfPath returns the guard of a file or directory that is named by its absolute path.
func (c Catalog) guardOfPath(path string) guarded {
	return guardOfFileSystem(fmt.Sprintln(c.Tree, path), "'"+path+"'", path)
}

// guardOfFileSystem probes with statfs(2), which network file systems do not answer from a cache.
func guardOfFileSystem(key, name, path string) guarded {
	return guarded{guardFor(key, name, path, statfsLimit), func(context.Context) error { return unix.Statfs(path, &unix.Statfs_t{}) }}
}

func (at Located) guarded() guarded {
	if at.catalog == nil {
		return Catalog{}.guardOf(at.Config, at.Plugin)
	}
	return at.catalog.guardOf(at.Config, at.Plugin)
}

// Inspect calls read, which looks at a volume ID or an absolute path and changes nothing. It returns
// ErrOffline instead of waiting for a storage that hangs.
func Inspect[T any](ctx context.Context, c Catalog, volume string, read func(context.Context) (T, error)) (value T, err error) {
	if filepath.IsAbs(volume) {
		return call(ctx, c.guardOfPath(volume), read)
	}
	at, err := c.Locate(volume)
	if err != nil {
		return value, err
	}
	return call(ctx, at.guarded(), read)
}

// Activate makes the storage of a volume usable. Every change of a volume begins with it, so none
// begins on a storage that is known to hang.
func (at Located) Activate(ctx context.Context) error {
	return at.guarded().run(ctx, func(ctx context.Context) error { return at.Plugin.Activate(ctx, at.Config) })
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
	return call(ctx, at.guarded(), func(ctx context.Context) ([]Info, error) { return at.Plugin.List(ctx, at.Config, q) })
}

// statusTimeout is how long a storage may take to say how full it is.
const statusTimeout = 20 * time.Second

// A statusCall is a call of Plugin.Status, which all who ask meanwhile share.
type statusCall struct {
	deadline time.Time
	done     chan struct{}
	status   Status
	err      error
}

// Status says how full an active storage is.
func (c Catalog) Status(ctx context.Context, s *Config) (Status, error) {
	p := c.Plugins[s.Type]
	if p == nil {
		return Status{}, fmt.Errorf("storage '%s': type '%s' is not supported", s.ID, s.Type)
	}
	g := c.guardOf(s, p)
	hung, err := g.admit(ctx)
	if err != nil {
		return Status{}, err
	}
	shared := g.shareStatus(func(ctx context.Context) (Status, error) { return p.Status(ctx, s) })
	ctx, cancel := context.WithDeadline(ctx, shared.deadline)
	defer cancel()
	if err := g.await(ctx, shared.done, hung); err != nil {
		return Status{}, err
	}
	return shared.status, shared.err
}

func (g *guard) shareStatus(ask func(context.Context) (Status, error)) *statusCall {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.status != nil {
		return g.status
	}
	shared := &statusCall{deadline: time.Now().Add(statusTimeout), done: make(chan struct{})}
	g.status = shared
	go func() {
		ctx, cancel := context.WithDeadline(context.Background(), shared.deadline)
		defer cancel()
		shared.err = reconcile.Recover(slog.Default(), func() (err error) {
			shared.status, err = ask(ctx)
			return err
		})
		g.mu.Lock()
		defer g.mu.Unlock()
		g.status = nil
		close(shared.done)
	}()
	return shared
}

// probeInterval is how often the agent probes the file systems of active storages. With statfsLimit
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
				a.guardOf(s, a.Plugins[s.Type]).startProbe()
			}
		}
		a.mu.Unlock()
	}
}
