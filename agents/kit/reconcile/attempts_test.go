package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachActionHasItsOwnBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Attempts[string, int]{Backoff: func(a Attempt[int]) time.Duration { return max(2*a.Pause, time.Second) }}
		for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
			if got := s.Record("bad", 0, errors.New("no")); got != want {
				t.Errorf("got a pause of %s, want %s", got, want)
			}
		}
		if all := s.All(); !all["bad"].Waits(time.Now()) || all["bad"].Waits(time.Now().Add(4*time.Second)) || all["other"].Waits(time.Now()) {
			t.Errorf("got %+v, want only bad to wait, for 4s", all)
		}
		if s.Record("bad", 0, nil); len(s.All()) != 0 {
			t.Errorf("after a success: got %+v, want nothing", s.All())
		}
	})
}

func TestBackgroundActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error, 3)
		s := Attempts[string, int]{Log: slog.New(slog.DiscardHandler), Backoff: func(Attempt[int]) time.Duration { return time.Second },
			Ended: func(_ int, err, _ error) { ended <- err }}
		for range 2 {
			s.Go(t.Context(), "long", 1, func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) })
		}
		s.Go(t.Context(), "crash", 2, func(context.Context) error { panic("bad input") })
		if err := <-ended; !errors.Is(err, errPanic) || s.Get("crash").Failures != 1 {
			t.Errorf("got %v and %+v, want one failure by the panic", err, s.Get("crash"))
		}
		s.Forget(func(string, Attempt[int]) bool { return true })
		if all := s.All(); len(all) != 1 || !all["long"].Waits(time.Now().Add(time.Hour)) {
			t.Errorf("got %+v, want only the running action", all)
		}
		cause := errors.New("the job has changed")
		s.Cancel("long", cause)
		s.Wait()
		if len(ended) != 1 || <-ended != cause || s.Get("long").Running {
			t.Errorf("got %+v, want one run, ended by its cause", s.Get("long"))
		}
	})
}
