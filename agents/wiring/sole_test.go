package wiring

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/layout/pvefs"
)

// A begun is an agent that tells when it runs.
type begun chan struct{}

func (b begun) Run(ctx context.Context) error {
	close(b)
	<-ctx.Done()
	return nil
}

func always(a agent) newAgent {
	return func(env, *slog.Logger) (agent, error) { return a, nil }
}

// TestAnAgentRunsOnce: a second process begins when the first has ended, and not beside it.
func TestAnAgentRunsOnce(t *testing.T) {
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		start := func(names ...string) (runs begun, stop func(), ended chan error) {
			runs, ended = make(begun), make(chan error, 1)
			made := map[string]newAgent{}
			for _, name := range names[1:] {
				made[name] = always(make(begun))
			}
			made[names[0]] = always(runs)
			ctx, stop := context.WithCancel(t.Context())
			go func() { ended <- supervise(ctx, p, made, func() {}, slog.New(slog.DiscardHandler)) }()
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

// An agentFunc is an agent that is only its Run.
type agentFunc func(context.Context) error

func (f agentFunc) Run(ctx context.Context) error { return f(ctx) }

func TestAFailedAgentIsRestartedAndAHungOneIsLeft(t *testing.T) {
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		runs, storage := 0, make(chan struct{})
		defer close(storage)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := supervise(ctx, p, map[string]newAgent{
			"statistics": always(agentFunc(func(context.Context) error { <-storage; return nil })),
			"jobs": always(agentFunc(func(ctx context.Context) error {
				if runs++; runs < 3 {
					panic("bad input")
				}
				<-ctx.Done()
				return nil
			})),
		}, func() {}, slog.New(slog.DiscardHandler))
		if want := "agents [statistics] have not stopped within 20s"; runs != 3 || err == nil || err.Error() != want {
			t.Errorf("got %d runs and %v, want 3 and %q", runs, err, want)
		}
	})
}
