package methods

import (
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/sample"
	"etcpve/agents/rest/resttest"
)

func TestExportHasEachFigureOfTheHistoryOnce(t *testing.T) {
	tree, recent := resttest.NewTree(t), sample.Recent(t.TempDir())
	for round := range int64(200) {
		now := time.Unix(1700000000+10*round, 0)
		line := strings.TrimSpace(sample.Storage{Node: "n2", ID: "one", Time: now, Used: sample.Count(round)}.Line()) + "\n"
		tree.Put(sample.File, line)
		tree.Must(recent.Add([]byte(line), now))
	}
	s := tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Recent: recent}))
	for query, want := range map[string]int{"": 1, "history=1": 180, "history=1&start-time=1700001970": 2, "history=1&local-only=1": 0} {
		status, body := s.Ask("GET", "/api2/json/cluster/metrics/export?"+query, resttest.Root, nil)
		if got := strings.Count(body, "disk_used"); status != 200 || got != want || want > 0 && !strings.Contains(body, `"value":199}]`) {
			t.Errorf("%s: %d figures, want %d: %.200s", query, got, want, body)
		}
	}
}
