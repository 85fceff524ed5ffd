// Package space stops a task before the volumes that it has created fill a thin pool, a Ceph pool or a file system.
//
// How much a copy needs is seldom known beforehand, because zeros take no space. So the pool is
// polled while the task runs, and the task ends when it adds data to a pool that is down to its reserve.
// Writers in this process also ask before each write. Empty volumes always pass.
//
// Tasks do not know of each other, because they may run on different nodes. Each counts on only a share
// of the free space until it measures again, so the reserve holds for all of them together.
package space

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
)

const (
	maxMetadata = 95 // percent

	// A pool is polled often enough for this many bytes per second, within the intervals.
	fastestWrite = 4 << 30
	maxInterval  = 5 * time.Second

	shares  = 4       // how many tasks may count on the same free space
	minRate = 2 << 20 // bytes per second
)

// A Measure returns the usage of a pool, given the names of the task's volumes.
type Measure func(ctx context.Context, own []string) (Usage, error)

// A guard has the pools of one task.
type guard struct {
	ctx        context.Context
	cancel     context.CancelCauseFunc
	stopping   sync.Once
	beforeStop func(reason error) // may be nil
	polling    sync.WaitGroup
	pools      sync.Map // *Pool by the ID of its storage, or by a temporary path
}

type guardKey struct{}

// errNoSpace is wrapped by the reason for which a task was stopped.
var errNoSpace = errors.New("not enough space")

// Guard runs a task, and ends its context when one of the pools passed to Watch is about to be full.
func Guard(ctx context.Context, task func(context.Context) error) error {
	g := &guard{}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	defer g.polling.Wait()
	defer g.cancel(nil)
	err := task(context.WithValue(g.ctx, guardKey{}, g))
	if cause := Exhausted(g.ctx); err != nil && cause != nil && !errors.Is(err, errNoSpace) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

// BeforeStop has tell called before the task of ctx is stopped. Call it before the task creates a volume.
func BeforeStop(ctx context.Context, tell func(reason error)) {
	if g, isGuarded := ctx.Value(guardKey{}).(*guard); isGuarded {
		g.beforeStop = tell
	}
}

func (g *guard) stop(reason error) {
	g.stopping.Do(func() {
		if g.beforeStop != nil {
			g.beforeStop(reason)
		}
		g.cancel(reason)
	})
}

// Exhausted returns the reason if ctx has ended for lack of space, and else nil.
func Exhausted(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, errNoSpace) {
		return cause
	}
	return nil
}

// A Pool is one in which a task has created volumes. A nil Pool has unlimited space.
type Pool struct {
	place, remedy string // for errors
	measure       Measure
	stop          func(error) // ends the task
	recount       func()      // measures the pool now

	mu         sync.Mutex // guards what follows
	own        []string
	ownSize    int64 // the most that those can allocate
	usage      Usage // zero until it is measured
	firstFree  int64 // at the first measurement
	taken      int64
	unmeasured int64 // the part of taken since the last measurement
}

// Watch adds a new volume of a size in bytes to the task of ctx. Outside of Guard it does nothing.
func Watch(ctx context.Context, storageID, name string, size int64, measure Measure) {
	if g, isGuarded := ctx.Value(guardKey{}).(*guard); isGuarded {
		g.watch(ctx, storageID, &Pool{place: "on storage '" + storageID + "'", measure: measure}, name, size)
	}
}

// watch adds a volume to the pool with a key, which is fresh unless the task has one already.
func (g *guard) watch(ctx context.Context, key string, fresh *Pool, name string, size int64) {
	fresh.stop, fresh.recount = g.stop, func() { fresh.refresh(g.ctx) }
	entry, isWatched := g.pools.LoadOrStore(key, fresh)
	p := entry.(*Pool)
	p.mu.Lock()
	p.own, p.ownSize = append(p.own, name), p.ownSize+size
	p.mu.Unlock()
	if u := p.refresh(ctx); !isWatched {
		g.polling.Go(func() { g.poll(p, u) })
	}
}

// Of returns the watched pool of a storage or volume ID, or nil.
func Of(ctx context.Context, id string) (p *Pool) {
	if g, isGuarded := ctx.Value(guardKey{}).(*guard); isGuarded {
		storageID, _, _ := strings.Cut(id, ":")
		entry, _ := g.pools.Load(storageID)
		p, _ = entry.(*Pool)
	}
	return p
}

func (g *guard) poll(p *Pool, u Usage) {
	for {
		untilReserve := time.Duration(float64(u.Free-u.reserve()) / fastestWrite * float64(time.Second))
		if wait.Sleep(g.ctx, min(max(untilReserve, kinds[u.Kind].minInterval), maxInterval)) != nil {
			return
		}
		before := u.Own
		u = p.refresh(g.ctx)
		if err := p.check(u, u.Own); err != nil && u.Own > before {
			g.stop(err)
		}
	}
}

// refresh measures the pool. After a failure the last figures stay, because LVM may just be busy.
func (p *Pool) refresh(ctx context.Context) Usage {
	p.mu.Lock()
	own := slices.Clone(p.own)
	p.unmeasured = 0
	p.mu.Unlock()
	u, err := p.measure(ctx, own)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || len(own) != len(p.own) {
		return p.usage
	}
	if p.usage.Size == 0 {
		p.firstFree = u.Free
	}
	if u.IsOwnUnknown {
		u.Own = max(p.firstFree-u.Free, 0)
	}
	p.usage = u
	return u
}

// check refuses to let the task's volumes allocate so many bytes in all.
func (p *Pool) check(u Usage, bytes int64) error {
	switch {
	case u.Metadata >= maxMetadata:
		return fmt.Errorf("%w %s: %s", errNoSpace, p.place, u.describeMetadata())
	case u.Size > 0 && bytes > u.room():
		return fmt.Errorf("%w %s: the data exceeds the %d MiB that are available (%s)%s", errNoSpace, p.place, u.room()>>20, u.describeReserve(), p.remedy)
	}
	return nil
}

// Take counts data that is about to be written to new space. If the pool lacks the room, it refuses
// that and stops the task, which may learn no more from QEMU than that a write has failed.
func (p *Pool) Take(bytes int) error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n := int64(bytes)
	recount := func() {
		p.mu.Unlock()
		defer p.mu.Lock()
		p.recount()
	}
	if u := p.usage; u.Size > 0 && p.unmeasured+n > max(u.Free-u.reserve(), u.reserve()/2)/shares {
		recount()
	}
	p.taken, p.unmeasured = p.taken+n, p.unmeasured+n
	err := p.check(p.usage, max(p.taken, p.usage.Own+p.unmeasured))
	if err != nil && p.usage.Compresses {
		recount()
		p.taken, p.unmeasured = p.usage.Own+n, n
		err = p.check(p.usage, p.taken)
	}
	if err != nil {
		p.stop(err)
	}
	return err
}

// Rate lowers a limit in bytes per second, which is 0 for none, for a program that cannot call Take.
// If the volumes may not fit beside those of other tasks, it must not get through the reserve between two polls.
func (p *Pool) Rate(limit int64) int64 {
	if p == nil {
		return limit
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	u := p.usage
	if u.Size == 0 || p.ownSize <= u.room()/shares {
		return limit
	}
	safe := max(int64(float64(u.reserve())/kinds[u.Kind].reserveTime.Seconds()), minRate)
	return min(cmp.Or(limit, safe), safe)
}
