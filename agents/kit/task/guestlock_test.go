package task

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"etcpve/cfs/format/upid"
	"etcpve/fixtures/await"
)

// saveInTree writes a file of a node's tree.
func saveInTree(t *testing.T, o Options, name, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(o.Tree.Path(filepath.Dir(name)), 0o755), o.Tree.Save(name, []byte(text))); err != nil {
		t.Fatal(err)
	}
}

// interruptedDestroy leaves the file of a destroy whose agent has died, and returns its name.
func interruptedDestroy(t *testing.T, o Options, notes string) string {
	name := upid.UPID{Node: "n1", PID: 1, PStart: 1, StartTime: 1, Type: "qmdestroy", ID: "100", User: "root@pam"}.String()
	saveInTree(t, o, Dir("n1")+"/"+name, "type: qmdestroy\nid: 100\n"+notes)
	return name
}

func askAbout100(ctx context.Context, o Options, kind string, params map[string]string, line func(string)) error {
	return Asking{Tree: o.Tree, Node: o.Node, LogDir: o.LogDir, Line: line}.Do(ctx, Request{Type: kind, ID: "100", Params: params})
}

func doNothing(context.Context, Request, *Log) error { return nil }

func TestExclusiveTasksNeverOverlap(t *testing.T) {
	o := newNode(t)
	var inside, ran atomic.Int32
	o.Handlers["qmtemplate"] = func(_ context.Context, _ Request, log *Log) error {
		defer inside.Add(-1)
		if n := inside.Add(1); n != 1 {
			t.Errorf("%d tasks have the lock, want 1", n)
		}
		ran.Add(1)
		return log.Keep("step", "1")
	}
	defer begin(t, o)()
	var asking sync.WaitGroup
	for range 12 {
		asking.Go(func() {
			if err := askAbout100(t.Context(), o, "qmtemplate", nil, nil); err != nil {
				t.Error(err)
			}
		})
	}
	if asking.Wait(); ran.Load() != 12 {
		t.Errorf("%d tasks ran, want 12", ran.Load())
	}
}

func TestSharedTasksRunTogether(t *testing.T) {
	o := newNode(t)
	var inside, asking sync.WaitGroup
	inside.Add(2)
	o.Handlers["qmclone"] = func(context.Context, Request, *Log) error { inside.Done(); inside.Wait(); return nil }
	defer begin(t, o)()
	for _, newID := range []string{"101", "102"} {
		asking.Go(func() {
			if err := askAbout100(t.Context(), o, "qmclone", map[string]string{"newid": newID}, nil); err != nil {
				t.Error(err)
			}
		})
	}
	asking.Wait()
}

func TestTheLockLastsUntilTheRepairHasEnded(t *testing.T) {
	o, mayRepair := newNode(t), make(chan struct{})
	var isRepaired atomic.Bool
	o.Repairs = map[string]Handler{"qmdestroy": func(context.Context, Request, *Log) error { <-mayRepair; isRepaired.Store(true); return nil }}
	o.Handlers["qmtemplate"] = func(context.Context, Request, *Log) error {
		if !isRepaired.Load() {
			return errors.New("the task ran before the repair of the destroy")
		}
		return nil
	}
	holder := interruptedDestroy(t, o, "") // as an older release leaves it
	allowRepair := sync.OnceFunc(func() { close(mayRepair) })
	defer begin(t, o)()
	defer allowRepair()
	err := askAbout100(t.Context(), o, "qmtemplate", nil, func(line string) {
		if strings.Contains(line, holder) {
			allowRepair()
		}
	})
	if err != nil {
		t.Error(err)
	}
}

func TestATaskDoesNotWaitForAGuestWithALockLine(t *testing.T) {
	o := newNode(t)
	o.Handlers["qmtemplate"] = doNothing
	o.Repairs = map[string]Handler{"qmdestroy": func(ctx context.Context, _ Request, _ *Log) error { <-ctx.Done(); return ctx.Err() }}
	saveInTree(t, o, "nodes/n1/qemu-server/100.conf", "lock: migrate\n")
	interruptedDestroy(t, o, "")
	defer begin(t, o)()
	if err := askAbout100(t.Context(), o, "qmtemplate", nil, nil); err == nil || err.Error() != "VM is locked (migrate)" {
		t.Errorf("got %v, want VM is locked (migrate)", err)
	}
}

func TestATaskThatOnlyWaitedIsNotRepaired(t *testing.T) {
	o := newNode(t)
	o.Repairs = map[string]Handler{"qmdestroy": func(context.Context, Request, *Log) error { t.Error("the repair ran"); return nil }}
	interruptedDestroy(t, o, "guest-lock: 100=waiting\n")
	defer begin(t, o)()
	awaitFile(t, o, func(f File) bool { return f.Status != "" })
}

func TestAFailedRepairKeepsTheLockUntilItIsGivenUp(t *testing.T) {
	for name, giveUp := range map[string]func(Options) error{
		"unlock": func(o Options) error { return GiveUpFailedRepairs(o.Tree, o.Node, 100) },
		"skiplock": func(o Options) error {
			return askAbout100(t.Context(), o, "qmtemplate", map[string]string{"skiplock": "1"}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := newNode(t)
			var hasReleased atomic.Bool
			o.Handlers["qmtemplate"] = doNothing
			o.Repairs = map[string]Handler{"qmdestroy": func(context.Context, Request, *Log) error { return errors.New("the storage is away") }}
			o.ReleaseClaims = func(_ context.Context, _ Request, log *Log) error { hasReleased.Store(log.IsRevoked()); return nil }
			holder := interruptedDestroy(t, o, "")
			defer begin(t, o)()
			err := askAbout100(t.Context(), o, "qmtemplate", nil, nil)
			if err == nil || !strings.Contains(err.Error(), holder) || !strings.Contains(err.Error(), "the storage is away") {
				t.Fatalf("got %v, want an error with the task and the cause of its failed repair", err)
			}
			if err := errors.Join(giveUp(o), askAbout100(t.Context(), o, "qmtemplate", nil, nil)); err != nil {
				t.Fatal(err)
			}
			await.True(t, "the release of the volumes of the task", hasReleased.Load)
		})
	}
}
