package etcpve

import (
	"os"
	"strings"
	"testing"

	"etcpve/agents/alerts"
	"etcpve/agents/alerts/problem"
	"etcpve/agents/files"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

func TestHealthExitsLikeAMonitoringPlugin(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	expect := func(want int, firstLine string) {
		t.Helper()
		tool := New(tree, append(files.Table(files.Options{}), alerts.Table(tree)...))
		var out, discarded strings.Builder
		if code := tool.Run(t.Context(), []string{"health"}, nil, &out, &out); code != want || !strings.HasPrefix(out.String(), firstLine) {
			t.Errorf("got %d and %q, want %d and %q", code, out.String(), want, firstLine)
		}
		if code := tool.Run(t.Context(), []string{"health", "--output-format", "json"}, nil, &discarded, &discarded); code != want {
			t.Errorf("with JSON: got %d, want %d", code, want)
		}
	}
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	expect(3, "UNKNOWN: cannot read")
	mounted.Start(t, tree.Dir(), "n1")
	must(os.MkdirAll(tree.Path("nodes/n1"), 0o755))
	expect(3, "UNKNOWN: errors 0, warnings 1")
	var entries []problem.Entry
	for _, step := range []struct {
		add  problem.Problem
		code int
		line string
	}{
		{problem.Problem{Condition: problem.RebootRequired, Severity: problem.Notice}, 0, "OK: errors 0, warnings 0, notices 1"},
		{problem.Problem{Condition: problem.NodeOffline, Severity: problem.Error, Silenced: "work"}, 0, "OK: errors 0, warnings 0, notices 1, silenced 1"},
		{problem.Problem{Condition: problem.LinkDown, Severity: problem.Warning}, 1, "WARNING"},
		{problem.Problem{Condition: problem.StorageFull, Severity: problem.Error}, 2, "CRITICAL"},
	} {
		entries = append(entries, problem.Entry{Problem: step.add, State: problem.Active})
		must(reconcile.Publisher{Tree: tree, Node: "n1"}.Publish(problem.EntriesReport("n1", entries, nil), nil))
		expect(step.code, step.line)
	}
}
