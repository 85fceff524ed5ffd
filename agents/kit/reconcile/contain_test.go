package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// fragile is a lamp that panics in the method that a file names.
type fragile struct{ *lamp }

func crashIn(method, text string) {
	if text == method {
		panic("crash in " + method)
	}
}

func (a fragile) Desired(v *view.View, key string) (string, error) {
	text, err := a.lamp.Desired(v, key)
	crashIn("Desired", text)
	return text, err
}

func (a fragile) Observe(ctx context.Context, key, desired string) (string, error) {
	crashIn("Observe", desired)
	return a.lamp.Observe(ctx, key, desired)
}

func (a fragile) Track(_, desired, _ string) { crashIn("Track", desired) }

func (a fragile) Plan(desired, observed string) []light {
	crashIn("Plan", desired)
	return a.lamp.Plan(desired, observed)
}

func (a fragile) Apply(ctx context.Context, key string, action light) error {
	crashIn("Apply", action.text)
	return a.lamp.Apply(ctx, key, action)
}

func (a fragile) Report(key, desired, observed string, err error) Report {
	crashIn("Report", desired)
	return a.lamp.Report(key, desired, observed, err)
}

func save(t *testing.T, tree pvefs.Tree, path, text string) {
	write(t, tree, path+".tmp.1", text)
	if err := os.Rename(tree.Path(path+".tmp.1"), tree.Path(path)); err != nil {
		t.Fatal(err)
	}
}

func TestAPanicFailsOneKey(t *testing.T) {
	for _, method := range []string{"Desired", "Observe", "Track", "Plan", "Apply", "Report"} {
		t.Run(method, func(t *testing.T) {
			tree := pvefs.At(newMount(t))
			a, o := newLamp(tree)
			log, err := os.Create(filepath.Join(t.TempDir(), "log"))
			if err != nil {
				t.Fatal(err)
			}
			o.Log = slog.New(slog.NewTextHandler(log, nil))
			write(t, tree, "lamps/1", "on")
			loop := start(t, fragile{a}, o)
			eventually(t, "the first status", func() bool { return Read(tree, "lamps/1").State == Applied })
			save(t, tree, "lamps/1", method)
			var d Document
			eventually(t, "the failure", func() bool { d = Read(tree, "lamps/1"); return d.State == Failed })
			if !strings.Contains(fmt.Sprint(d.Errors), "crash in "+method) || d.Value("lit") != "on" {
				t.Errorf("got %+v, want the panic and the last known facts", d)
			}
			if text, _ := os.ReadFile(log.Name()); !strings.Contains(string(text), "fragile."+method) {
				t.Errorf("the log has no stack with the method:\n%s", text)
			}
			if _, err := loop.PlanFiles(t.Context(), nil); err != nil {
				t.Errorf("PlanFiles: %v", err)
			}
			save(t, tree, "lamps/2", "on")
			eventually(t, "another key", func() bool { return a.is("2") == "on" })
			save(t, tree, "lamps/1", "again")
			eventually(t, "the corrected key", func() bool { return Read(tree, "lamps/1").State == Applied })
		})
	}
}

func TestOverdueKeysFreeTheirWorkers(t *testing.T) {
	for name, c := range map[string]struct {
		parallel  int
		saysSo    bool
		wait      time.Duration
		wantBegun int32
	}{
		"in time":      {0, false, overdueAfter / 2, defaultParallel},
		"overdue":      {0, false, overdueAfter + time.Second, 2 * defaultParallel},
		"blocked":      {0, true, time.Second, 100},
		"strict limit": {3, true, time.Hour, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			var begun atomic.Int32
			q := newQueue(Options{Parallel: c.parallel, Log: slog.New(slog.DiscardHandler)}, func(ctx context.Context, _ string) (time.Duration, error) {
				if begun.Add(1); c.saysSo {
					defer Blocked(ctx, "waiting")()
				}
				<-ctx.Done()
				return 0, nil
			})
			for key := range 100 {
				q.add(ctx, fmt.Sprint(key), true)
			}
			if pass(c.wait); begun.Load() != c.wantBegun {
				t.Errorf("%s: %d keys have begun, want %d", name, begun.Load(), c.wantBegun)
			}
			cancel()
			q.wait()
		})
	}
}

// hanging is a lamp whose actions wait for a storage.
type hanging struct {
	*lamp
	answer chan struct{}
	isHung *atomic.Bool
}

func (a hanging) Apply(ctx context.Context, key string, action light) error {
	if action.text == "slow" {
		DependsOn(ctx, "nas", func() error {
			if a.isHung.Load() {
				return errors.New("storage 'nas' is not responding")
			}
			return nil
		})
		defer Blocked(ctx, "waiting for storage 'nas'")()
		<-a.answer
	}
	return a.lamp.Apply(ctx, key, action)
}

func TestAnOverdueKeySaysSo(t *testing.T) {
	tree := pvefs.At(newMount(t))
	lamp, o := newLamp(tree)
	w, err := newWatcher(tree, o.Watches, newInputs(), o.Log) // outside of virtual time
	if err != nil {
		t.Fatal(err)
	}
	defer w.notify.Close()
	synctest.Test(t, func(t *testing.T) {
		a := hanging{lamp, make(chan struct{}), new(atomic.Bool)}
		loop := NewLoop(a, o)
		ctx, cancel := context.WithCancel(t.Context())
		q := newQueue(loop.Options, func(ctx context.Context, key string) (time.Duration, error) { return loop.runner.run(ctx, key, w) })
		write(t, tree, "lamps/1", "on")
		q.add(ctx, "1", true)
		pass(time.Second)
		for _, key := range []string{"1", "2"} { // the second has no status yet
			write(t, tree, "lamps/"+key, "slow")
			q.add(ctx, key, true)
		}
		pass(overdueAfter + time.Second)
		const want = "[{agent 'light slow' has not finished after 10s: waiting for storage 'nas'}]"
		for key, lit := range map[string]string{"1": "on", "2": ""} {
			if d := Read(tree, "lamps/"+key); d.State != Deferred || fmt.Sprint(d.Pending) != want || d.IsOf([]byte("slow")) || d.Value("lit") != lit {
				t.Errorf("key %s: got %+v, want pending %s", key, d, want)
			}
		}
		for _, isHung := range []bool{true, false} {
			a.isHung.Store(isHung)
			pass(2 * causeInterval)
			pending := Read(tree, "lamps/1").Pending
			if len(pending) != 1 || strings.HasSuffix(pending[0].Reason, ": storage 'nas' is not responding") != isHung {
				t.Errorf("the storage hangs: %t, but the status has pending %v", isHung, pending)
			}
		}
		close(a.answer)
		if pass(time.Second); Read(tree, "lamps/1").State != Applied {
			t.Errorf("afterwards: got %+v, want applied", Read(tree, "lamps/1"))
		}
		cancel()
		q.wait()
	})
}
