package task

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
)

// TestMain is also the worker of the tests below.
func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != "work" {
		os.Exit(m.Run())
	}
	name, _ := io.ReadAll(os.Stdin)
	a, err := New(withWorkers(os.Args[2]))
	if err == nil {
		err = a.Work(context.Background(), string(name))
	}
	if err != nil {
		os.Exit(1)
	}
}

var errHung = errors.New("nas is not responding")

// withWorkers describes a node whose tasks run in workers, unless they have the parameter inline.
func withWorkers(dir string) Options {
	repair := func(_ context.Context, _ Request, log *Log) error { log.Printf("repaired"); return nil }
	return Options{Tree: pvefs.At(dir), Node: "n1", LogDir: dir + "/logs", Log: slog.New(slog.DiscardHandler),
		Workers: Workers{Argv: []string{os.Args[0], "work", dir}, Dir: dir + "/workers", MemoryLimit: 200 << 20,
			Hung: func() error {
				if _, err := os.Stat(dir + "/hung"); err == nil {
					return errHung
				}
				return nil
			},
			IsLong: func(r Request) bool { return r.Params["inline"] == "" }},
		Repairs: map[string]Handler{"panic": repair, "crash": repair, "grow": repair, "wait": repair, "hang": repair},
		Handlers: map[string]Handler{
			"panic": func(context.Context, Request, *Log) error { panic("bad archive") },
			"hang": func(context.Context, Request, *Log) error {
				return errors.Join(os.WriteFile(dir+"/hung", nil, 0o600), fmt.Errorf("remove the copy: %w", errHung))
			},
			"crash": func(ctx context.Context, _ Request, _ *Log) error {
				go panic("bad archive")
				<-ctx.Done()
				return nil
			},
			"grow": func(ctx context.Context, _ Request, _ *Log) error {
				text := strings.Repeat("x", 300<<20)
				<-ctx.Done()
				return fmt.Errorf("had %c", text[len(text)-1])
			},
			"wait": func(_ context.Context, _ Request, log *Log) error {
				log.Printf("waiting")
				for _, err := os.Stat(dir + "/go"); err != nil; _, err = os.Stat(dir + "/go") {
					if _, err := os.Stat(dir); err != nil {
						return err
					}
					time.Sleep(10 * time.Millisecond)
				}
				return nil
			},
		}}
}

func newWorkerNode(t *testing.T) Options {
	o := withWorkers(t.TempDir())
	if err := os.MkdirAll(o.Tree.Path(Dir("n1")), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // a worker outlives its agent, and still writes after it has recorded its result
		await.True(t, "all workers have ended", func() bool {
			entries, _ := os.ReadDir(o.Workers.Dir)
			return !slices.ContainsFunc(entries, func(e os.DirEntry) bool { _, isAlive := o.Workers.find(e.Name()); return isAlive })
		})
	})
	return o
}

func TestAFaultFailsOnlyItsTask(t *testing.T) {
	o := newWorkerNode(t)
	defer begin(t, o)()
	for _, c := range []struct{ kind, inline, status, log string }{
		{"panic", "1", "internal error: bad archive", "repaired"},
		{"crash", "", "interrupted: its process ended", "panic: bad archive"},
		{"grow", "", "interrupted: its process ended", "exceeded its memory limit of 200 MiB"},
		{"hang", "", "remove the copy: nas is not responding", "repaired"},
	} {
		var log string
		asking := Asking{Tree: o.Tree, Node: "n1", LogDir: o.LogDir, Line: func(line string) { log += line + "\n" }}
		err := asking.Do(t.Context(), Request{Type: c.kind, Params: map[string]string{"inline": c.inline}})
		if fmt.Sprint(err) != c.status || !strings.Contains(log, c.log) || !strings.Contains(log, "repaired") {
			t.Errorf("%s: got %v and the log\n%s\nwant %q, and a repair after %q", c.kind, err, log, c.status, c.log)
		}
	}
}

func TestALongTaskOutlivesItsAgent(t *testing.T) {
	o := newWorkerNode(t)
	stop := begin(t, o)
	asked := make(chan error, 1)
	go func() { asked <- ask(t, o, Request{Type: "wait"}) }()
	var f File
	readLog := func() string {
		if all, _ := Recent(o.Tree, "n1"); len(all) > 0 {
			f = all[0]
		}
		log, _ := ReadLog(o.LogDir, f.UPID)
		return log
	}
	await.Contains(t, "the task's log", readLog, "waiting")
	if err := os.WriteFile(filepath.Join(o.Workers.Dir, f.Name), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the worker has replaced its damaged file", func() bool { _, isAlive := o.Workers.find(f.Name); return isAlive })
	stop()
	await.True(t, "the next second, by which agents tell their tasks apart", func() bool { return time.Now().Unix() > f.UPID.StartTime })
	defer begin(t, o)()
	_ = ask(t, o, Request{Type: "panic", Params: map[string]string{"inline": "1"}}) // the next agent is at work
	if !Runs(o.LogDir, f.UPID) {
		t.Error("the task is not listed as running")
	}
	if err := os.WriteFile(o.Tree.Path("go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	err := <-asked
	if log, _ := ReadLog(o.LogDir, f.UPID); err != nil || log != "waiting\nTASK OK\n" {
		t.Errorf("got %v and the log %q, want a task that ran once to its end", err, log)
	}
	await.True(t, "the worker has finished", func() bool { _, isAlive := o.Workers.find(f.Name); return !isAlive })
}

func TestAStopAbandonsATaskWhoseStorageHangs(t *testing.T) {
	t.Parallel()
	o := newWorkerNode(t)
	defer begin(t, o)()
	var log string
	asking := Asking{Tree: o.Tree, Node: "n1", LogDir: o.LogDir, Line: func(line string) {
		log += line + "\n"
		if line == "waiting" {
			_ = os.WriteFile(o.Tree.Path("hung"), nil, 0o600)
		}
		if all, _ := Recent(o.Tree, "n1"); strings.HasPrefix(line, "nas is not responding; ") {
			_ = Stop(o.Tree, all[0].UPID)
		}
	}}
	err := asking.Do(t.Context(), Request{Type: "wait"}) // which ignores its context
	if fmt.Sprint(err) != "stopped as asked" || !strings.Contains(log, "abandoned: nas is not responding") || !strings.HasSuffix(log, "repaired\n") {
		t.Errorf("got %v and the log\n%s\nwant a task that was abandoned, repaired and recorded as stopped", err, log)
	}
}
