package storage

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage/space"
)

const (
	usePoll     = 20 * time.Millisecond // how often a volume is asked for that is being given up
	releaseWait = 30 * time.Second      // for all volumes of one piece of work
)

// useFile is the file in the directory of locks that has a byte for each volume.
const useFile = "volumes"

// A use is the volumes of shared storages that one piece of work has to do with. A device that
// stays behind on a node shows what the volume was then, and keeps other nodes from removing it.
// Whoever works with a volume has a shared lock on one byte of a file, and the last one gives it up.
type use struct {
	mu      sync.Mutex // guards what follows
	locks   *os.File   // nil until there is a volume
	volumes []used

	activated sync.Map // the IDs of the storages that activateOnce has activated
}

type used struct {
	Located
	snapshot string
}

type useKey struct{}

// Use begins a piece of work: a task, or a step of an agent for a guest. At its end the node gives
// up the volumes that were activated with the context, or that the guest had, but for those that
// the guest has then and those that anybody else works with. Has may be nil.
func (c Catalog) Use(ctx context.Context, has func() []string) (_ context.Context, end func() error) {
	if has == nil {
		has = func() []string { return nil }
	}
	u, had := &use{}, has()
	for _, volume := range had {
		c.DependOn(ctx, volume)
	}
	ctx = context.WithValue(ctx, useKey{}, u)
	return ctx, func() (err error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseWait)
		defer cancel()
		kept := has()
		for _, text := range had {
			if slices.Contains(kept, text) {
				continue
			}
			if at, e := c.Locate(text); e == nil { // else it is a path, or its storage has gone
				err = errors.Join(err, c.use(ctx, at, ""))
			}
		}
		return errors.Join(err, u.end(ctx, kept))
	}
}

// Using makes each task of a handler a piece of work, which must leave each storage its reserve.
func (c Catalog) Using(h task.Handler) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		ctx, end := c.Use(ctx, nil)
		defer func() {
			if err := end(); err != nil {
				log.Warnf("%s", err)
			}
		}()
		ctx = context.WithValue(ctx, taskKey{}, log.UPID())
		return space.Guard(ctx, func(ctx context.Context) error { return h(ctx, r, log) })
	}
}

// use notes that the work of a context needs a volume.
func (c Catalog) use(ctx context.Context, at Located, snapshot string) (err error) {
	u, isWork := ctx.Value(useKey{}).(*use)
	if _, activates := at.Plugin.(VolumeActivator); !isWork || !activates || !at.Config.Shared() {
		return nil
	}
	if _, isChain := at.imageHolder(); isChain { // which is activated as a whole
		snapshot = ""
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if slices.ContainsFunc(u.volumes, func(v used) bool { return v.ID == at.ID && v.snapshot == snapshot }) {
		return nil
	}
	if u.locks == nil {
		dir, err := c.lockDir()
		if err == nil {
			u.locks, err = os.OpenFile(filepath.Join(dir, useFile), os.O_CREATE|os.O_RDWR, 0o600)
		}
		if err != nil {
			return err
		}
	}
	v := used{at, snapshot}
	for err = u.lock(v, unix.F_RDLCK); errors.Is(err, unix.EAGAIN); err = u.lock(v, unix.F_RDLCK) {
		if wait.Sleep(ctx, usePoll) != nil {
			return fmt.Errorf("volume '%s' is being deactivated; try again: %w", at.ID, ctx.Err())
		}
	}
	u.volumes = append(u.volumes, v)
	return err
}

// activateOnce is Activate, but activates the storage of a chain in block devices only once for a piece of work:
// LVM scans all disks each time, and its next command fails anyway if the volume group has gone.
func (at Located) activateOnce(ctx context.Context) error {
	u, isWork := ctx.Value(useKey{}).(*use)
	if _, isChain := at.imageHolder(); !isChain || !isWork {
		return at.Activate(ctx)
	}
	if _, isDone := u.activated.Load(at.ID.Storage); isDone {
		return at.guarded().Run(ctx, func(context.Context) error { return nil }) // refuses a storage that hangs
	}
	if err := at.Activate(ctx); err != nil {
		return err
	}
	u.activated.Store(at.ID.Storage, true)
	return nil
}

// DeactivateAtEnd adds a volume to those that a piece of work gives up at its end. It is for a volume
// that the work has not activated: a new one, or one that it takes from a running guest.
func (c Catalog) DeactivateAtEnd(ctx context.Context, volume string) {
	if at, err := c.Locate(volume); err == nil {
		_ = c.use(ctx, at, "") // a device that stays is no reason to fail the work
	}
}

// lock sets the kind of lock on the byte of a volume, or says EAGAIN.
func (u *use) lock(v used, kind int16) error {
	return unix.FcntlFlock(u.locks.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Start: v.offset(), Len: 1})
}

func (v used) offset() int64 {
	sum := fnv.New64a()
	fmt.Fprint(sum, v.ID.Storage, ":", v.Volume.File, "@", v.snapshot)
	return int64(sum.Sum64() >> 2)
}

// UseLock returns the file and the byte in it that a program must lock for reading if it needs the devices
// of a volume and does not keep them open. The path is "" for a volume that is never deactivated.
func (c Catalog) UseLock(at Located) (path string, offset int64) {
	if _, activates := at.Plugin.(VolumeActivator); !activates || !at.Config.Shared() {
		return "", 0
	}
	return filepath.Join(c.lockDirPath(), useFile), used{Located: at}.offset()
}

func (u *use) end(ctx context.Context, kept []string) (err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.locks == nil {
		return nil
	}
	for _, v := range u.volumes {
		// Of two that end at once, one finds the other gone.
		if u.lock(v, unix.F_UNLCK) == nil && !slices.Contains(kept, v.ID.String()) && u.lock(v, unix.F_WRLCK) == nil {
			err = errors.Join(err, v.deactivate(ctx, v.snapshot), u.lock(v, unix.F_UNLCK))
		}
	}
	err = errors.Join(err, u.locks.Close())
	u.locks, u.volumes = nil, nil
	return err
}
