package reconcile

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

// An Attempt is an action that runs in the background, or whose last try has failed.
type Attempt[A any] struct {
	Action    A
	Running   bool
	Cancelled bool // it still runs, and was told to end

	Err      error         // of the last try that has ended
	Failures int           // in a row
	Pause    time.Duration // after the last failure
	Retry    time.Time     // the end of that pause

	cancel context.CancelCauseFunc
}

// Waits reports whether the action must not be begun now. The zero Attempt does not wait.
func (a Attempt[A]) Waits(now time.Time) bool { return a.Running || now.Before(a.Retry) }

// Attempts is for an agent whose one key has many independent actions. It runs those that are slow in
// the background, and gives each that fails a back-off of its own, where the loop would delay all.
// Observe copies All, and Plan leaves out the actions that wait. A success is forgotten.
type Attempts[K comparable, A any] struct {
	// Backoff returns the pause after a failure. The Pause of its argument is the previous one, or 0.
	Backoff func(failed Attempt[A]) time.Duration

	// Ended is told of the end of each background action, so that the agent runs again. previous is the
	// error of the try before. Go needs Ended and Log.
	Ended func(action A, err, previous error)
	Log   *slog.Logger

	work  sync.WaitGroup
	mu    sync.Mutex // guards byKey
	byKey map[K]Attempt[A]
}

// All returns a copy of the attempts.
func (s *Attempts[K, A]) All() map[K]Attempt[A] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.byKey)
}

// Get returns the attempt of a key, or the zero Attempt.
func (s *Attempts[K, A]) Get(key K) Attempt[A] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byKey[key]
}

// Record notes how a try has ended, and returns the pause before the next.
func (s *Attempts[K, A]) Record(key K, action A, err error) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.byKey, key)
		return 0
	}
	last := s.byKey[key]
	failed := Attempt[A]{Action: action, Err: err, Failures: last.Failures + 1, Pause: last.Pause}
	failed.Pause = s.Backoff(failed)
	failed.Retry = time.Now().Add(failed.Pause)
	s.put(key, failed)
	return failed.Pause
}

func (s *Attempts[K, A]) put(key K, a Attempt[A]) {
	if s.byKey == nil {
		s.byKey = map[K]Attempt[A]{}
	}
	s.byKey[key] = a
}

// Go begins an action in the background, unless its key has one there, and records how it ends.
// A panic is a failure of that action.
func (s *Attempts[K, A]) Go(ctx context.Context, key K, action A, do func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.byKey[key]
	if a.Running {
		return
	}
	// The action outlasts the run that begins it, and has no part in its worker or status.
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, progressKey{}, nil))
	a.Action, a.Running, a.cancel = action, true, cancel
	s.put(key, a)
	s.work.Go(func() {
		defer cancel(nil)
		err := Recover(s.Log, func() error { return do(ctx) })
		s.Record(key, action, err)
		s.Ended(action, err, a.Err)
	})
}

// Cancel tells the background action of a key to end, if there is one.
func (s *Attempts[K, A]) Cancel(key K, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.byKey[key]; a.Running {
		a.Cancelled = true
		s.put(key, a)
		a.cancel(cause)
	}
}

// Forget drops the failures that no longer matter. Running actions stay.
func (s *Attempts[K, A]) Forget(isObsolete func(K, Attempt[A]) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byKey, func(key K, a Attempt[A]) bool { return !a.Running && isObsolete(key, a) })
}

// Wait returns when all background actions have ended, which the end of their context asks for.
func (s *Attempts[K, A]) Wait() { s.work.Wait() }
