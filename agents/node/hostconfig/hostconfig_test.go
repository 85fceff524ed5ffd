package hostconfig

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/layout/pvefs"
)

func TestTheMachineFollowsTheTreeAndKeepsHandEdits(t *testing.T) {
	f := Files{Tree: pvefs.At(t.TempDir()), Node: "n1", Etc: t.TempDir(), StateDir: t.TempDir()}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(path, text string) {
		must(os.WriteFile(path+".tmp.1", []byte(text), 0o644))
		must(os.Rename(path+".tmp.1", path))
	}
	// run lets a new agent report on a file.
	run := func(name, text string) reconcile.Document {
		t.Helper()
		must(os.RemoveAll(f.Tree.Path(".status/nodes")))
		must(os.MkdirAll(f.Tree.Path(".status/nodes/n1"), 0o755))
		write(f.Tree.Path("nodes/n1/"+name), text)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- NewAgent(f, slog.New(slog.DiscardHandler)).Run(ctx) }()
		defer func() { cancel(); must(<-done) }()
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			if d := reconcile.Read(f.Tree, "nodes/n1/"+name); d.IsOf([]byte(text)) {
				return d
			}
		}
		t.Fatalf("no status of %s", name)
		return reconcile.Document{}
	}
	want := func(d reconcile.Document, state reconcile.State, name, value string) {
		t.Helper()
		if got, err := f.read(name); err != nil || got != value || d.State != state {
			t.Errorf("%s: got %q, %v, %+v; want %q and the state %s", name, got, err, d, value, state)
		}
	}
	must(os.MkdirAll(f.Tree.Path("nodes/n1"), 0o755))
	must(os.Mkdir(f.Tree.Path(".status"), 0o755))

	write(f.Local("hosts"), "127.0.0.1 first\n")
	want(run("hosts", ""), reconcile.Applied, "hosts", "127.0.0.1 first\n")
	want(run("hosts", "\ufeff127.0.0.1 a\r\n"), reconcile.Applied, "hosts", "127.0.0.1 a\n")
	want(run("hosts", "127.0.0.1 b\n"), reconcile.Applied, "hosts", "127.0.0.1 b\n")
	write(f.Local("hosts"), "127.0.0.1 hand\n")
	want(run("hosts", "127.0.0.1 b\n"), reconcile.Deferred, "hosts", "127.0.0.1 hand\n")
	want(run("hosts", "127.0.0.1 c\n"), reconcile.Applied, "hosts", "127.0.0.1 c\n")
	copies, _ := filepath.Glob(f.Local("hosts.kept-*"))
	var kept string
	for _, path := range copies {
		text, _ := readIfExists(path)
		kept += text
	}
	if kept != "127.0.0.1 first\n127.0.0.1 hand\n" {
		t.Errorf("the copies hold %q, want the first file and the hand edit", kept)
	}

	want(run("timezone", "Asia/Tokyo\n"), reconcile.Applied, "timezone", "Asia/Tokyo")
	want(run("timezone", "Asia/Nowhere\n"), reconcile.Failed, "timezone", "Asia/Tokyo")

	must(os.Symlink(f.Etc+"/run/stub-resolv.conf", f.Local("resolv.conf")))
	if d := run("resolv.conf", "nameserver 192.0.2.1\n"); len(d.Errors) != 1 || !strings.Contains(d.Errors[0], "which another program generates") {
		t.Errorf("got %+v for a generated resolv.conf, want an error that says so", d)
	}
}
