package jobs

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/reconcile"
)

// The status of a file is the document that any node has written last. So each node says what only
// it knows in a document of its own, and repeats those of all nodes in the common one.
func ownStatus(node string) string { return filepath.Join("nodes", node, File) }

// local returns the report of what only this node knows. Each key ends with "on NODE".
func (a *Agent) local(w Wanted, s Seen, failure error) reconcile.Report {
	var lines []reconcile.Line
	for _, j := range w.Jobs {
		if task := s.Notes[j.name()].UPID; task != "" {
			lines = append(lines, reconcile.Line{Key: "last " + j.ID, Value: task})
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(a.Kinds)) {
		if local := a.Kinds[kind].Local; local != nil {
			lines = append(lines, local()...)
		}
	}
	if failure != nil {
		lines = append(lines, reconcile.Line{Key: "error", Value: failure.Error()})
	}
	for i := range lines {
		lines[i].Key += " on " + a.Node
	}
	return reconcile.Report{Path: ownStatus(a.Node), Content: w.Content, Lines: lines}
}

// gathered is how many bytes of the nodes' lines the common document has room for.
const gathered = 16 << 10

// gather publishes this node's report, and returns the lines of all nodes.
func (a *Agent) gather(own reconcile.Report) (lines []reconcile.Line) {
	if err := (reconcile.Publisher{Tree: a.Tree, Node: a.Node}).Publish(own, nil); err != nil {
		a.Log.Warn("status not published", "path", own.Path, "err", err)
	}
	nodes, _ := os.ReadDir(filepath.Join(a.Tree, "nodes")) // a tree that is away takes no status either
	size := 0
	for _, node := range nodes {
		text, _ := os.ReadFile(filepath.Join(a.Tree, ".status", ownStatus(node.Name()))) // none of a node that is off
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			if !strings.HasSuffix(key, " on "+node.Name()) {
				continue
			}
			if size += len(line); size > gathered {
				return append(lines, reconcile.Line{Key: "more", Value: ".status/" + ownStatus("*")})
			}
			lines = append(lines, reconcile.Line{Key: key, Value: value})
		}
	}
	return lines
}
