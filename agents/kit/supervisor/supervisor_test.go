package supervisor

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/fixtures/await"
)

// TestMain is also a child, which notes its start and its end in a file. The first one named "hang" freezes.
func TestMain(m *testing.M) {
	if len(os.Args) != 4 || os.Args[1] != "child" {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	before, _ := os.ReadFile(os.Args[3])
	file, _ := os.OpenFile(os.Args[3], os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	fmt.Fprintln(file, "start", os.Args[2])
	parent := FindParent()
	parent.Ready()
	os.Stderr.Close() // for the stacks of an aborted child
	if os.Args[2] == "hang" && !strings.Contains(string(before), "hang") {
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	}
	parent.SendHeartbeats(ctx)
	fmt.Fprintln(file, "stop", os.Args[2])
}

func TestAHungChildIsReplacedAndChildrenStopInOrder(t *testing.T) {
	file := filepath.Join(t.TempDir(), "events")
	events := func() string { text, _ := os.ReadFile(file); return string(text) }
	g := Start(t.Context(), []Child{
		{Name: "hang", Argv: []string{os.Args[0], "child", "hang", file}, HangTimeout: 4 * time.Second},
		{Name: "first", Argv: []string{os.Args[0], "child", "first", file}, StopsFirst: true},
	}, slog.New(slog.DiscardHandler))
	await.True(t, "the hung child is restarted", func() bool { return strings.Count(events(), "start hang") >= 2 })
	g.Stop()
	if got := events(); strings.Count(got, "start first") != 1 || !strings.HasSuffix(got, "stop first\nstop hang\n") {
		t.Errorf("got\n%swant the child first started once and stopped first", got)
	}
}
