package ceph

import (
	"bytes"
	"sync"
	"time"

	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
)

// Pauses between the attempts at one action. They double up to their limits.
const (
	firstPause      = time.Second
	maxWaitingPause = 10 * time.Second
	maxFailurePause = 5 * time.Minute
)

// attempts remembers the actions that have not succeeded. Each has a back-off of its own, so that
// one broken disk delays nothing else.
type attempts struct {
	mu      sync.Mutex
	content []byte // of the file; an edit ends all pauses
	failed  map[string]*attempt
	started map[cephcluster.Daemon]time.Time
	active  time.Time // of the last edit or successful action
}

type attempt struct {
	err   error
	pause time.Duration
	next  time.Time
}

// follow forgets all attempts when the file has changed.
func (a *attempts) follow(content []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failed == nil || !bytes.Equal(content, a.content) {
		a.content, a.failed, a.active = content, map[string]*attempt{}, time.Now()
	}
}

func (a *attempts) setbacks(content []byte) map[string]plan.Setback {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := map[string]plan.Setback{}
	if bytes.Equal(content, a.content) {
		for key, last := range a.failed {
			all[key] = plan.Setback{Reason: last.err.Error(), Temporary: state.IsTemporary(last.err), Due: time.Now().After(last.next)}
		}
	}
	return all
}

// record notes the outcome of an action.
func (a *attempts) record(key string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	for _, other := range a.failed { // a run must end, however long its actions take
		if soon := now.Add(firstPause / 2); other.next.Before(soon) {
			other.next = soon
		}
	}
	if err == nil {
		delete(a.failed, key)
		a.active = now
		return
	}
	pause, limit := firstPause, maxFailurePause
	if last := a.failed[key]; last != nil {
		pause = 2 * last.pause
	}
	if state.IsTemporary(err) {
		limit = maxWaitingPause
	} else {
		pause = max(pause, maxWaitingPause)
	}
	pause = min(pause, limit)
	a.failed[key] = &attempt{err, pause, now.Add(pause)}
}

// minUptime is how long a daemon must have run for its exit not to count as a failed start.
const minUptime = 20 * time.Second

// beginStart reports whether a daemon may be started, which it may not right after it has exited.
func (a *attempts) beginStart(d cephcluster.Daemon) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.started == nil {
		a.started = map[cephcluster.Daemon]time.Time{}
	}
	if time.Since(a.started[d]) < minUptime {
		delete(a.started, d)
		return false
	}
	a.started[d] = time.Now()
	return true
}

// forgetStart is for a daemon that did not exit by itself.
func (a *attempts) forgetStart(d cephcluster.Daemon) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.started, d)
}

func (a *attempts) idleFor() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Since(a.active)
}

// Track implements reconcile.Tracker.
func (a *Agent) Track(_ string, d plan.Desired, _ plan.Observed) { a.attempts.follow(d.Content) }
