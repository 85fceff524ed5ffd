package main

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A begun is an agent that tells when it runs.
type begun chan struct{}

func (b begun) Run(ctx context.Context) error {
	close(b)
	<-ctx.Done()
	return nil
}

// TestAnAgentRunsOnce: a second process begins when the first has ended, and not beside it.
func TestAnAgentRunsOnce(t *testing.T) {
	p := env{Tree: t.TempDir(), Node: "n1", Run: t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		start := func(names ...string) (runs begun, stop func(), ended chan error) {
			runs, ended = make(begun), make(chan error, 1)
			made := map[string]agent{}
			for _, name := range names[1:] {
				made[name] = make(begun)
			}
			made[names[0]] = runs
			ctx, stop := context.WithCancel(t.Context())
			go func() { ended <- supervise(ctx, p, made, slog.New(slog.DiscardHandler)) }()
			return runs, stop, ended
		}
		first, stopFirst, _ := start("task")
		<-first
		second, _, refused := start("access", "task")
		select {
		case <-second:
			t.Error("an agent has begun in a process that has to give way")
		case err := <-refused:
			if err == nil || !strings.Contains(err.Error(), "task: another pveagent") {
				t.Errorf("the second process: %v", err)
			}
		}
		third, stopThird, ended := start("access", "task")
		time.AfterFunc(dyingPatience/2, stopFirst)
		select {
		case <-third:
		case err := <-ended:
			t.Errorf("after a process that was slow to end: %v", err)
		}
		stopThird()
	})
}
