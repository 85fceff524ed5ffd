package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// overdueAfter is how long a run keeps its worker. A longer one goes on, but no longer counts
// against the keys that are worked on at the same time, and its status says what it is doing.
const overdueAfter = 10 * time.Second

// causeInterval is how often an overdue run looks for the cause of its delay.
const causeInterval = time.Second

// progress is the state of one run, which its context carries. A nil progress ignores all calls.
type progress struct {
	waker      Waker
	freeWorker func() // may be called more than once

	announcing sync.Mutex // keeps the calls of announce in order

	mu       sync.Mutex // guards what follows
	step     string     // what the run does now
	blocker  string     // what that step waits for, if it has said so
	announce func(n notice, isOverdue bool)
	notice   *notice // what the status says while the step waits on purpose

	dependencies map[string]func() error // see DependsOn
}

type progressKey struct{}

func progressOf(ctx context.Context) *progress {
	p, _ := ctx.Value(progressKey{}).(*progress)
	return p
}

func (p *progress) update(change func()) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		change()
	}
}

func (p *progress) setStep(step string) { p.update(func() { p.step = step }) }

// onOverdue sets the function that puts the reason of a delay into the status.
func (p *progress) onOverdue(announce func(n notice, isOverdue bool)) {
	p.update(func() { p.announce = announce })
}

// watch announces that the run is overdue, and again whenever the cause changes, until ended is closed.
func (p *progress) watch(ended <-chan struct{}) {
	p.freeWorker()
	cause := p.cause()
	p.announceOverdue(cause)
	tick := time.NewTicker(causeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		if now := p.cause(); now != cause {
			cause = now
			p.announceOverdue(cause)
		}
	}
}

// cause says why a run is overdue: the errors of its dependencies, such as a hung storage, or else the reason that the run has reported.
func (p *progress) cause() string {
	p.mu.Lock()
	blocker, checks := p.blocker, slices.Collect(maps.Values(p.dependencies))
	p.mu.Unlock()
	var faults []string
	for _, check := range checks {
		if err := Recover(slog.Default(), check); err != nil {
			faults = append(faults, err.Error())
		}
	}
	slices.Sort(faults)
	return cmp.Or(strings.Join(slices.Compact(faults), ", "), blocker)
}

func (p *progress) announceOverdue(cause string) {
	p.announcing.Lock()
	defer p.announcing.Unlock()
	p.mu.Lock()
	n := p.notice
	announce, reason := p.announce, fmt.Sprintf("%s has not finished after %s", cmp.Or(p.step, "reading the files"), overdueAfter)
	p.mu.Unlock()
	if cause != "" {
		reason += ": " + cause
	}
	switch {
	case announce == nil:
	case n != nil:
		announce(*n, true)
	default:
		announce(notice{reason: reason}, true)
	}
}

// A notice is what the status says of a run that has not ended.
type notice struct {
	reason string
	facts  []Line
}

// Waiting is Blocked for a wait that may last any time, and whose reason the status shows at once. If
// the run becomes overdue, the facts replace the lines with the same keys in its last status.
func Waiting(ctx context.Context, reason string, facts ...Line) (done func()) {
	p, unblocked := progressOf(ctx), Blocked(ctx, reason)
	p.show(&notice{reason, facts})
	return func() {
		p.show(nil)
		unblocked()
	}
}

// show sets the notice, and puts its reason into the status, or else the step.
func (p *progress) show(n *notice) {
	if p == nil {
		return
	}
	p.announcing.Lock()
	defer p.announcing.Unlock()
	p.mu.Lock()
	announce, reason := p.announce, p.step+" has not finished yet"
	p.notice = n
	p.mu.Unlock()
	if n != nil {
		reason = n.reason
	}
	if announce != nil {
		announce(notice{reason: reason}, false)
	}
}

// DependsOn tells the loop that the rest of the run of ctx may hang on something, for example in a
// child process. While the run is overdue, another goroutine calls check every second, and the
// status shows its error. A later call with the same name replaces check. Outside of a run it does nothing.
func DependsOn(ctx context.Context, name string, check func() error) {
	p := progressOf(ctx)
	p.update(func() {
		if p.dependencies == nil {
			p.dependencies = map[string]func() error{}
		}
		p.dependencies[name] = check
	})
}

// Blocked tells the loop that the run of ctx waits for something outside of the agent, until the
// returned function is called. The run gives up its worker at once, and its status shows the
// reason if it becomes overdue. Outside of a run it does nothing.
func Blocked(ctx context.Context, reason string) (unblocked func()) {
	p := progressOf(ctx)
	p.update(func() {
		p.freeWorker()
		p.blocker = reason
	})
	return func() { p.update(func() { p.blocker = "" }) }
}

// A Waker runs one key of one loop again. Wakers of the same key are equal.
type Waker struct {
	key     string
	keys    chan<- string
	stopped <-chan struct{}
}

// WakerOf returns the Waker of the key whose run has ctx.
func WakerOf(ctx context.Context) (w Waker, ok bool) {
	if p := progressOf(ctx); p != nil {
		return p.waker, true
	}
	return w, false
}

// Wake has the key run soon, and ends its back-off.
func (w Waker) Wake() {
	select {
	case w.keys <- w.key:
	case <-w.stopped:
	}
}
