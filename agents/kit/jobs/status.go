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
	line := func(key, value string) { lines = append(lines, reconcile.Line{Key: key, Value: value}) }
	for _, name := range slices.Sorted(maps.Keys(a.Kinds)) { // first: a document that is too long is cut
		if check := a.Kinds[name].Problems; check != nil {
			problems := check(slices.DeleteFunc(slices.Clone(w.Jobs), func(j Job) bool { return j.Type != name || !j.Enabled() }))
			for _, id := range slices.Sorted(maps.Keys(problems)) {
				line(cannotRun+id, problems[id].Error())
			}
		}
	}
	for _, j := range w.Jobs {
		n := s.Notes[j.name()]
		if n.UPID == "" {
			continue
		}
		line("last "+j.ID, n.UPID)
		switch {
		case n.Result == nil:
			line("result "+j.ID, "running")
		case !n.Result.Failed:
			line("result "+j.ID, n.Result.Status)
		case n.Settings == j.digest():
			line("result "+j.ID, failed+n.Result.Status)
		default:
			line("result "+j.ID, "failed before the job was changed: "+n.Result.Status)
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
	errs, _ := failures(lines)
	return reconcile.Report{Path: ownStatus(a.Node), Content: w.Content, Lines: lines, Errors: errs}
}

// The beginnings of a key and of a value by which a node's lines tell of trouble.
const (
	cannotRun = "cannot run "
	failed    = "failed: "
)

// failures returns the errors that the lines of nodes tell of, and for each job the nodes on
// which it cannot run.
func failures(lines []reconcile.Line) (errs []string, blocked map[string][]string) {
	blocked = map[string][]string{}
	for _, l := range lines {
		if jobOnNode, ok := strings.CutPrefix(l.Key, cannotRun); ok {
			id, node, _ := strings.Cut(jobOnNode, " on ")
			blocked[id] = append(blocked[id], node)
			errs = append(errs, "job "+jobOnNode+" cannot run: "+l.Value)
		}
		if jobOnNode, ok := strings.CutPrefix(l.Key, "result "); ok && strings.HasPrefix(l.Value, failed) {
			errs = append(errs, "the last run of job "+jobOnNode+" "+l.Value)
		}
	}
	return errs, blocked
}

func (a *Agent) publish(r reconcile.Report) {
	if err := (reconcile.Publisher{Tree: a.Tree, Node: a.Node}).Publish(r, nil); err != nil {
		a.Log.Warn("status not published", "path", r.Path, "err", err)
	}
}

// gathered is how many bytes of the nodes' lines the common document has room for.
const gathered = 16 << 10

// gather publishes this node's report, and returns the lines of all nodes.
func (a *Agent) gather(own reconcile.Report) (lines []reconcile.Line) {
	a.publish(own)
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
