package replica

import (
	"context"
	"errors"
	"testing"
)

func TestPreemptEndsARunAndGivesWayToAPause(t *testing.T) {
	turns := Turns(t.TempDir())
	first, release, err := turns.Take(t.Context(), 100)
	if err != nil {
		t.Fatal(err)
	}
	retaken := make(chan error, 1)
	context.AfterFunc(first, func() {
		release()
		_, _, err := turns.Take(t.Context(), 100)
		retaken <- err
	})
	second, releaseSecond, err := turns.Preempt(t.Context(), 100)
	if err != nil {
		t.Fatal(err)
	}
	if cause, again := context.Cause(first), <-retaken; !errors.Is(cause, ErrBusy) || !errors.Is(again, ErrBusy) {
		t.Errorf("the first run has ended with %v, and begun again with %v; want ErrBusy for both", cause, again)
	}
	if !turns.IsBusy(100) || turns.IsPaused(100) || turns.IsBusy(101) {
		t.Error("want guest 100 busy but not paused, and guest 101 free")
	}

	context.AfterFunc(second, releaseSecond)
	resume, err := turns.Pause(t.Context(), 100)
	defer resume()
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := turns.Preempt(t.Context(), 100); !errors.Is(err, ErrBusy) || !turns.IsPaused(100) {
		t.Errorf("a run of a paused guest: got %v, want ErrBusy", err)
	}
}
