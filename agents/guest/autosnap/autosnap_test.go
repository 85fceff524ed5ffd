package autosnap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
)

func TestTwoJobsThatAreDueTogetherTakeTurns(t *testing.T) {
	n, mayEnd := Node{Tree: pvefs.At(t.TempDir()), Name: "n1"}, make(chan struct{})
	files, logs := conf.Files{Tree: n.Tree, Node: n.Name, Kind: layout.QEMU}, t.TempDir()
	path := n.Tree.Path(files.Path(100))
	handlers := n.Handlers()
	handlers["qmsnapshot"] = func(ctx context.Context, _ task.Request, _ *task.Log) error {
		if err := files.SetLock(ctx, 100, guestkit.LockSnapshot); err != nil {
			return err
		}
		select {
		case <-mayEnd:
		case <-ctx.Done():
		}
		return files.RemoveLock(ctx, 100, guestkit.LockSnapshot)
	}
	agent, err := task.New(task.Options{Tree: n.Tree, Node: n.Name, LogDir: logs, Handlers: handlers, Log: slog.New(slog.DiscardHandler)})
	err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.MkdirAll(n.Tree.Path(task.Dir(n.Name)), 0o755))
	if err = errors.Join(err, os.WriteFile(path, []byte("memory: 16\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = agent.Run(t.Context()) }) // the jobs fail without it

	ended := make(chan error, 2)
	startJob := func(id string) {
		running.Go(func() {
			ended <- task.Ask(t.Context(), n.Tree, n.Name, task.Request{Type: TaskType, ID: id, Params: map[string]string{"vmid": "100"}})
		})
	}
	startJob("hourly")
	await.Contains(t, "the guest's file", func() string { return readFiles(path) }, "lock: snapshot")
	startJob("daily")
	await.True(t, "the second job waits or has ended", func() bool {
		return len(ended) > 0 || strings.Contains(readFiles(filepath.Join(logs, "*", "*")), "waiting for another task")
	})
	close(mayEnd)
	if err := errors.Join(<-ended, <-ended); err != nil {
		t.Error(err)
	}
}

// readFiles returns the contents of the readable files that match a pattern.
func readFiles(pattern string) (all string) {
	paths, _ := filepath.Glob(pattern)
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		all += string(text)
	}
	return all
}

func TestAJobDeletesOnlyItsOwnSnapshots(t *testing.T) {
	text := "memory: 16\n\n[manual]\nsnaptime: 1\n\n[auto_19700101_000002" + suffix("other") + "]\nsnaptime: 2\n"
	name := func(hour int64) string {
		return "auto_" + time.Unix(hour*3600, 0).UTC().Format("20060102_150405") + suffix("own")
	}
	for _, hour := range []int64{1, 2, 25, 26, 27} {
		text += fmt.Sprintf("\n[%s]\nsnaptime: %d\n", name(hour), hour*3600)
	}
	c, _ := guest.Parse(layout.QEMU, 100, text)
	for rule, want := range map[string][]string{"": nil, "keep-last=2,keep-daily=1": {name(25), name(1)}, "keep-last=4": {name(1)}} {
		keep, err := storage.ParseRetention(rule)
		if got := Expired(c, "own", keep, time.UTC); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %v, %v; want %v", rule, got, err, want)
		}
	}
}

func TestAJobWithABadKeyPrunesNoSnapshots(t *testing.T) {
	n := Node{Tree: pvefs.At(t.TempDir()), Name: "n1"}
	dir := n.Tree.Path("nodes/n1/qemu-server")
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "100.conf"), []byte("memory: 16\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	r, err := n.Jobs().Request(jobs.Job{Values: map[string][]string{"vmid": {"100"}, "prune-snapshots": {"keep-last=1"}}, BadKey: "keep-future=3"})
	if err != nil || r.Params["prune-snapshots"] != "keep-all=1" {
		t.Errorf("got %v, %v; want a task that keeps all snapshots", r, err)
	}
}
