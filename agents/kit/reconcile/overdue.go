package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"
)

// overdueAfter is how long a run keeps its worker. A longer one goes on, but no longer counts
// against the keys that are worked on at the same time, and its status says what it is doing.
const overdueAfter = 10 * time.Second

// progress is the state of one run, which its context carries. A nil progress ignores all calls.
type progress struct {
	waker      Waker
	freeWorker func() // may be called more than once

	mu       sync.Mutex // guards what follows
	step     string     // what the run does now
	blocker  string     // what that step waits for, if it has said so
	announce func(reason string)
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
func (p *progress) onOverdue(announce func(reason string)) {
	p.update(func() { p.announce = announce })
}

func (p *progress) markOverdue() {
	p.freeWorker()
	p.mu.Lock()
	announce, reason := p.announce, fmt.Sprintf("%s has not finished after %s", cmp.Or(p.step, "reading the files"), overdueAfter)
	if p.blocker != "" {
		reason += ": " + p.blocker
	}
	p.mu.Unlock()
	if announce != nil {
		announce(reason)
	}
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
