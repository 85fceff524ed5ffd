package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage/mounts"
)

// A call that has not returned after probeAfter starts a probe of its storage. The storage is hung
// only while a probe is overdue, so no call is too long for a storage that still answers.
const (
	probeAfter = time.Second
	slowAfter  = 2 * time.Second // a call that waits longer gives up the worker of its agent

	statfsLimit  = 9 * time.Second  // for the probe of a file system, which is one system call
	commandLimit = 45 * time.Second // for the probe of other storages, whose commands a loaded machine slows down
	probeTimeout = 2 * time.Minute  // then such a command is killed

	// stuckAfter is how long a call may go on after its caller has given up, before it counts as a hang too.
	// A file system that answers its probe needs maxStuck such calls: a link may have led one of them to another file system.
	stuckAfter = time.Minute
	maxStuck   = 100
)

// A guard knows whether one storage answers. A system call on a file system whose server is gone
// cannot be interrupted, so calls run in goroutines that their callers can leave behind.
type guard struct {
	name  string // such as "storage 'nas'"
	path  string // "" for a storage without a file system
	limit time.Duration

	mu        sync.Mutex    // guards what follows
	probe     chan struct{} // nil unless one runs, and closed at its end
	probed    time.Time     // when the last probe began
	hung      chan struct{}
	isHung    bool                        // hung is closed
	abandoned map[chan struct{}]time.Time // the calls that nobody waits for, and since when
	mounts    string                      // of path when it was last in trouble
	status    *statusCall                 // nil unless one runs
	users     map[reconcile.Waker]bool    // keys to run again when isHung changes
	hasHung   bool                        // isHung has ever been set
	latest    guarded                     // with the way to probe it that was used last
}

// A guarded is a guard with the way to probe its storage.
type guarded struct {
	*guard
	check func(context.Context) error

	// isReportedHung asks the node's storage agent. It is nil for a path that is no storage.
	isReportedHung func() bool
}

// guards has the guards of this process, which all its catalogs share.
var guards = struct {
	sync.Mutex
	byKey map[string]*guard
}{byKey: map[string]*guard{}}

// guardFor returns the guard of a key. A file system that hangs and is then unmounted gets a new
// one, because the calls on the old mount may never return.
func guardFor(key, name, path string, limit time.Duration) *guard {
	guards.Lock()
	defer guards.Unlock()
	g := guards.byKey[key]
	if g == nil || g.wasRemounted() {
		g = &guard{name: name, path: path, limit: limit, hung: make(chan struct{}), abandoned: map[chan struct{}]time.Time{}, users: map[reconcile.Waker]bool{}}
		guards.byKey[key] = g
	}
	return g
}

func (g *guard) wasRemounted() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return (g.isHung || len(g.abandoned) > 0) && mounts.Read().IDs(g.path) != g.mounts
}

// A hungError says that a storage has not answered. It is ErrOffline.
type hungError struct{ name string }

func (e hungError) Error() string        { return e.name + " is not responding" }
func (e hungError) Is(target error) bool { return target == ErrOffline }

// call runs do, which must be safe to leave unfinished, and returns when it has returned, the storage
// hangs or shortly after ctx ends. It does not begin do on a storage that is known to hang.
func call[T any](ctx context.Context, g guarded, do func(context.Context) (T, error)) (T, error) {
	var zero T
	hung, err := g.admit(ctx)
	if err != nil {
		return zero, err
	}
	returned := make(chan struct{})
	defer close(returned)
	ctx, cancel := context.WithCancel(context.WithValue(ctx, callerKey{}, returned))
	defer cancel()
	var value T
	var failure error
	done := make(chan struct{})
	go func() {
		failure = reconcile.Recover(slog.Default(), func() (err error) {
			value, err = do(ctx)
			return err
		})
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.abandoned, done)
		close(done)
	}()
	if err = g.await(ctx, done, hung); err == nil {
		return value, failure
	}
	if ctx.Err() != nil { // cleanup runs with a context that has ended, and many calls need none
		select {
		case <-done:
			if failure == nil {
				return value, nil
			}
		case <-hung:
		case <-time.After(slowAfter):
		}
	}
	g.abandon(done)
	return zero, err
}

// callerKey has the channel that is closed when the caller of a guarded call has returned.
type callerKey struct{}

// CheckAbandoned returns ErrOffline to a plugin whose call was given up while it waited for the storage.
// The plugin must then create nothing: the file system may have been unmounted since.
func CheckAbandoned(ctx context.Context) error {
	returned, _ := ctx.Value(callerKey{}).(chan struct{})
	select {
	case <-returned:
		return ErrOffline
	default:
		return nil
	}
}

// run is call for a function without a result.
func (g guarded) run(ctx context.Context, do func(context.Context) error) error {
	_, err := call(ctx, g, func(ctx context.Context) (struct{}, error) { return struct{}{}, do(ctx) })
	return err
}

// admit refuses a call on a storage that hangs. While a probe is late it waits for its outcome, so
// that calls do not pile up. So does the first call on a file system that the agent reports as hung,
// because a tool cannot exit while it waits for a FUSE daemon. The channel is closed when the storage begins to hang.
func (g guarded) admit(ctx context.Context) (hung <-chan struct{}, err error) {
	reconcile.DependsOn(ctx, g.name, g.fault)
	g.mu.Lock()
	if waker, ok := reconcile.WakerOf(ctx); ok {
		g.users[waker] = true
	}
	isFirstCall := g.latest.guard == nil
	g.latest = g
	hung, running, probed, isHung := g.hung, g.probe, g.probed, g.isHung
	stuck := 0
	for _, since := range g.abandoned {
		if time.Since(since) > stuckAfter {
			stuck++
		}
	}
	g.mu.Unlock()
	switch {
	case isHung, stuck >= maxStuck, stuck > 0 && g.path == "":
		g.startProbe()
		return nil, hungError{g.name}
	case running != nil && time.Since(probed) > slowAfter:
		defer g.reportBlocked(ctx)()
		return hung, g.await(ctx, running, hung)
	case isFirstCall && g.path != "" && g.isKnownElsewhere():
		return hung, g.await(ctx, g.startProbe(), hung)
	}
	return hung, nil
}

// fault returns an error while the storage hangs. It is for those who wait for the storage outside
// of a call, and keeps the storage probed for as long as they ask.
func (g guarded) fault() error {
	g.mu.Lock()
	isHung, isDue := g.isHung, time.Since(g.probed) >= g.limit/3
	g.mu.Unlock()
	if isDue {
		g.startProbe()
	}
	if isHung {
		return hungError{g.name}
	}
	return nil
}

func (g guarded) reportBlocked(ctx context.Context) (unblocked func()) {
	return reconcile.Blocked(ctx, "waiting for "+g.name)
}

// await waits for done, and probes the storage meanwhile.
func (g guarded) await(ctx context.Context, done, hung <-chan struct{}) error {
	probing, slow := time.NewTimer(probeAfter), time.NewTimer(slowAfter)
	defer probing.Stop()
	defer slow.Stop()
	for pauses := wait.Doubling(2*probeAfter, g.limit/3); ; {
		select {
		case <-done:
			return nil
		case <-hung:
			return hungError{g.name}
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return fmt.Errorf("%w: %w", hungError{g.name}, ctx.Err())
			}
			return fmt.Errorf("%s: %w", g.name, ctx.Err())
		case <-slow.C:
			defer g.reportBlocked(ctx)()
		case <-probing.C:
			g.startProbe()
			probing.Reset(pauses.Next())
		}
	}
}

func (g *guard) abandon(done chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-done:
	default:
		g.abandoned[done], g.mounts = time.Now(), mounts.Read().IDs(g.path)
	}
}

// isLate reports whether the storage hangs, or a call has outlasted the patience of its caller.
func (g *guard) isLate() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.isHung || len(g.abandoned) > 0
}

// startProbe begins a probe unless one runs. The channel is closed at its end.
func (g guarded) startProbe() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.probe == nil {
		g.probed = time.Now()
		g.probe = make(chan struct{})
		go g.runProbe(g.probe)
	}
	return g.probe
}

// runProbe counts any result as an answer, also an error. It counts the time in steps of a second, so
// that a pause of this process is not held against the storage.
func (g guarded) runProbe(done chan struct{}) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	returned := make(chan error, 1)
	go func() { returned <- reconcile.Recover(slog.Default(), func() error { return g.check(ctx) }) }()
	for waited := time.Duration(0); len(returned) == 0; waited += time.Second {
		if waited >= g.limit || waited == time.Second && g.isKnownElsewhere() {
			g.setHung(true)
			break
		}
		select {
		case err := <-returned:
			returned <- err
		case <-time.After(time.Second):
		}
	}
	if err := <-returned; err == nil || ctx.Err() == nil {
		g.setHung(false)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.probe = nil
	close(done)
}

// isKnownElsewhere spares a process that meets a hang for the first time the wait that the storage agent
// has behind it. Later probes get their full time, or the agent would believe its own report for ever.
func (g guarded) isKnownElsewhere() bool {
	g.mu.Lock()
	isFirst := !g.hasHung
	g.mu.Unlock()
	return isFirst && g.isReportedHung != nil && g.isReportedHung()
}

// probeGuardsBelow starts a probe for each guard whose key begins with another one.
func probeGuardsBelow(key string) {
	guards.Lock()
	defer guards.Unlock()
	for below, g := range guards.byKey {
		g.mu.Lock()
		latest := g.latest
		g.mu.Unlock()
		if below != key && strings.HasPrefix(below, key) && latest.guard != nil {
			latest.startProbe()
		}
	}
}

// Hung returns an error that names a storage which this process has used and which does not answer, or nil.
// It does not wait: it starts probes, so call it every few seconds. It is for the process of a long task,
// whose reads and writes of volumes pass through no guard.
func Hung() (err error) {
	guards.Lock()
	defer guards.Unlock()
	for _, key := range slices.Sorted(maps.Keys(guards.byKey)) {
		g := guards.byKey[key]
		g.mu.Lock()
		latest := g.latest
		g.mu.Unlock()
		if latest.guard != nil {
			err = cmp.Or(err, latest.fault())
		}
	}
	return err
}

func (g *guard) setHung(isHung bool) {
	g.mu.Lock()
	if g.isHung == isHung {
		g.mu.Unlock()
		return
	}
	users := g.users
	g.isHung, g.users = isHung, map[reconcile.Waker]bool{}
	if isHung {
		g.hasHung, g.mounts = true, mounts.Read().IDs(g.path)
		slog.Warn(hungError{g.name}.Error())
		close(g.hung)
	} else {
		g.hung = make(chan struct{})
		slog.Info(g.name + " responds again")
	}
	g.mu.Unlock()
	go func() {
		for waker := range users {
			waker.Wake()
		}
	}()
}
