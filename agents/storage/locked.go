package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/lock"
)

// lockWait is how long to wait for somebody else's work on a storage.
const lockWait = 60 * time.Second

func (c Catalog) lockDir() (string, error) {
	dir := cmp.Or(c.Locks, "/var/lock/pve-manager")
	return dir, os.MkdirAll(dir, 0o755)
}

// A holding is the lock of a storage, as the context of the work under it carries it.
type holding struct {
	take    func(wait context.Context) (release func() error, err error)
	release func() error // nil while it is not held
}

type holdingKey struct{}

// locked runs f while nobody else creates or removes volumes of a storage: in the cluster if it
// is shared, else on this node. It may take any time; its context ends if the lock is lost.
func (c Catalog) locked(ctx context.Context, s *Config, f func(context.Context) error) error {
	ctx, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	h := &holding{take: func(wait context.Context) (func() error, error) {
		if s.Shared() {
			return lock.Hold(wait, c.Tree, "storage-"+s.ID, lose)
		}
		dir, err := c.lockDir()
		if err != nil {
			return nil, err
		}
		unlock, err := host.Flock(wait, filepath.Join(dir, "pve-storage-"+s.ID))
		if err != nil {
			return nil, fmt.Errorf("storage '%s': lock: %w", s.ID, err)
		}
		return func() error { unlock(); return nil }, nil
	}}
	if err := h.begin(ctx); err != nil {
		return err
	}
	return errors.Join(f(context.WithValue(ctx, holdingKey{}, h)), h.end())
}

func (h *holding) begin(ctx context.Context) (err error) {
	wait, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	h.release, err = h.take(wait)
	return err
}

func (h *holding) end() error {
	release := h.release
	if h.release = nil; release == nil {
		return nil
	}
	return release()
}

// Last is for the last step of a plugin's work, if it takes long and concerns one volume alone,
// whose name stays taken: others may have the lock of the storage from then on.
func Last(ctx context.Context, f func() error) error {
	if h, isHeld := ctx.Value(holdingKey{}).(*holding); isHeld {
		if err := h.end(); err != nil {
			return err
		}
	}
	return f()
}

// WithoutLock is Last for a step after which the lock is needed again. After an error it is not held.
func WithoutLock(ctx context.Context, f func() error) error {
	h, isHeld := ctx.Value(holdingKey{}).(*holding)
	if err := Last(ctx, f); err != nil || !isHeld {
		return err
	}
	return h.begin(ctx)
}
