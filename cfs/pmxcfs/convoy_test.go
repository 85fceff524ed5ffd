package main

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// rounds is a proposer that takes a millisecond, and notes the moments at which it was asked.
type rounds struct {
	mu sync.Mutex // guards at
	at map[time.Time]bool
}

func (r *rounds) Quorate() bool { return true }

func (r *rounds) Propose(context.Context, *command.Command) (tree.Result, error) {
	r.mu.Lock()
	r.at[time.Now()] = true
	r.mu.Unlock()
	time.Sleep(time.Millisecond) // virtual
	return tree.Result{}, nil
}

func TestOnlyCrowdsWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rounds{at: map[time.Time]bool{}}
		c := &convoy{Proposer: r}
		const writers, each = 8, 50
		var writing sync.WaitGroup
		for w := range writers {
			writing.Go(func() {
				for range each {
					time.Sleep(time.Duration(100+37*w) * time.Microsecond) // virtual: each has its own pace
					c.Propose(t.Context(), nil)
				}
			})
		}
		writing.Wait()
		if len(r.at) > writers*each/3 {
			t.Errorf("%d saves took %d rounds", writers*each, len(r.at))
		}
		began := time.Now()
		for range each {
			c.Propose(t.Context(), nil)
		}
		if waited := time.Since(began) - each*time.Millisecond; waited > convoyWait {
			t.Errorf("the writer that is left has waited for %v", waited)
		}
	})
}
