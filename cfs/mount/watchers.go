package mount

import (
	"runtime"
	"sync"
	"time"

	"etcpve/cfs/mount/bell"
	"etcpve/cfs/tree"

	"golang.org/x/sys/unix"
)

// watchers decides whether anybody is to be told that a save of this node can be read. The
// kernel's own event comes with the write, before the commit, and the bell's costs requests
// and a switch to another process, while mostly nobody watches.
//
// To look for watches costs more than that, so it is done for many saves together, after
// them: who began to watch later has read the new content. Where somebody was found the
// bell rings at once from then on.
type watchers struct {
	look func(device uint64) watchedInodes
	wake chan struct{} // has room for one: there is something to look for

	mu    sync.Mutex    // guards what follows
	known watchedInodes // nothing before the first look, or where looking is no use
	saves []savedFile   // of which it is not known whether somebody watches
	at    time.Time     // of the last look
}

// savedFile is a file with the numbers by which it, and its directory, may be watched.
type savedFile struct {
	ring    bell.Ring
	numbers [3]uint64
}

// Limits of the looks.
const (
	lookShare  = 100                    // the time from one to the next, as a multiple of what it took
	lookWithin = time.Second            // that time at most
	lookPause  = 20 * time.Millisecond  // the pause before one at least
	lookLimit  = 100 * time.Millisecond // of a processor: what takes more costs more than bells do
	lookAgain  = 10 * time.Second       // for how long it is believed that somebody still watches
	lookRetry  = 10 * time.Minute       // the same where looking is no use
	lookAtOnce = 4096                   // saves that wait for one
)

func (w *watchers) init(look func(device uint64) watchedInodes) {
	w.look, w.wake = look, make(chan struct{}, 1)
	if look == nil {
		w.look = findWatches
	}
}

// areThere reports whether somebody may watch what was saved. If not, it is looked for
// later.
func (w *watchers) areThere(s savedFile) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	there := len(w.saves) >= lookAtOnce
	for _, n := range s.numbers {
		there = there || w.known.Has(n)
	}
	if !there {
		w.saves = append(w.saves, s)
	}
	again := lookAgain
	if w.known == nil {
		again = lookRetry
	}
	if !there || time.Since(w.at) > again {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
	return there
}

// find looks for watches, and returns the calls of the bell that somebody waits for.
func (w *watchers) find(device uint64) (rings []bell.Ring) {
	w.mu.Lock()
	saves := w.saves
	w.saves = nil
	w.mu.Unlock()
	runtime.LockOSThread() // whose time is measured
	defer runtime.UnlockOSThread()
	begin := threadTime()
	found := w.look(device)
	used := threadTime() - begin
	for _, s := range saves {
		if found.Has(s.numbers[0]) || found.Has(s.numbers[1]) || found.Has(s.numbers[2]) {
			rings = append(rings, s.ring)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.known, w.at = found, time.Now()
	if used > lookLimit {
		w.known = nil
	}
	return rings
}

// threadTime is what the present thread has used of a processor. On a busy machine it says more
// than a clock about what something costs.
func threadTime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// findWatchers looks for watches when there is a reason to, until the mount ends.
func (m *Mount) findWatchers() {
	var next time.Time
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.watchers.wake:
		}
		rest := time.NewTimer(max(lookPause, time.Until(next)))
		select {
		case <-m.ctx.Done():
			rest.Stop()
			return
		case <-rest.C:
		}
		begin := time.Now()
		if rings := m.watchers.find(m.place.Device); len(rings) > 0 {
			m.queue.put(news{rings: rings})
		}
		next = time.Now().Add(min(lookWithin, lookShare*time.Since(begin)))
	}
}

// hasWatchers reports whether the bell is to ring for a save of this node.
func (m *Mount) hasWatchers(c tree.Change, r bell.Ring) bool {
	return m.watchers.areThere(savedFile{r, [3]uint64{m.number(c.Inode), nodeID(c.Inode), nodeID(c.Parent)}})
}
