package jobs

import (
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/reconcile"
)

// localLines returns the status lines that only this node knows. Each key ends with "on NODE".
func (a *Agent) localLines(w Wanted, s Seen, failure error) (lines []reconcile.Line) {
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
		if a.isHeldBack(j) && j.Enabled() {
			line(cannotRun+j.ID, j.BadKey)
		}
		n := s.Notes[j.name()]
		if requested := time.Unix(n.Request, 0); s.Now.Sub(requested) < requestShown {
			line(extraRun+j.ID, requested.UTC().Format(time.RFC3339))
		}
		if n.UPID != "" {
			line("last "+j.ID, n.UPID)
		}
		switch result := n.outcome(); {
		case n.isRunning():
			if line("result "+j.ID, "running"); n.EarlierFailure != "" && n.Settings == j.digest() {
				line("earlier result "+j.ID, failed+n.EarlierFailure)
			}
		case result == nil:
		case !result.Failed:
			line("result "+j.ID, result.Status)
		case n.Settings == j.digest():
			line("result "+j.ID, failed+result.Status)
		default:
			line("result "+j.ID, "failed before the job was changed: "+result.Status)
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
	return lines
}

// The beginnings of a key and of a value by which a node's lines tell of trouble.
const (
	cannotRun = "cannot run "
	failed    = "failed: "
)

// extraRun begins the key by which a node confirms a request to run a job. It does so for at least requestShown.
const (
	extraRun     = "extra run "
	requestShown = 10 * time.Minute
)

// blockedNodes returns for each job the nodes on which it cannot run. local are this node's
// lines; those of the others come from the status of the file.
func (a *Agent) blockedNodes(local []reconcile.Line) map[string][]string {
	others := slices.DeleteFunc(reconcile.Read(a.Tree, File).Lines(), func(l reconcile.Line) bool {
		return strings.HasSuffix(l.Key, " on "+a.Node)
	})
	blocked := map[string][]string{}
	for _, l := range slices.Concat(local, others) {
		if jobOnNode, ok := strings.CutPrefix(l.Key, cannotRun); ok {
			id, node, _ := strings.Cut(jobOnNode, " on ")
			blocked[id] = append(blocked[id], node)
		}
	}
	return blocked
}

// A Failure says that a job cannot run on a node, or that its last run there has failed.
type Failure struct {
	JobID, Node string
	IsBlocked   bool   // it cannot run
	Text        string // the reason for that, or the result of the run
}

// Describe returns the failure as a sentence that calls its job by a name.
func (f Failure) Describe(name string) string {
	if f.IsBlocked {
		return "job " + name + " on " + f.Node + " cannot run: " + f.Text
	}
	return "the last run of job " + name + " on " + f.Node + " " + f.Text
}

// Failures returns the failures among a node's status lines.
func Failures(lines []reconcile.Line) (all []Failure) {
	add := func(jobOnNode string, f Failure) {
		f.JobID, f.Node, _ = strings.Cut(jobOnNode, " on ")
		all = append(all, f)
	}
	for _, l := range lines {
		if jobOnNode, ok := strings.CutPrefix(l.Key, cannotRun); ok {
			add(jobOnNode, Failure{IsBlocked: true, Text: l.Value})
		}
		if jobOnNode, ok := strings.CutPrefix(strings.TrimPrefix(l.Key, "earlier "), "result "); ok && strings.HasPrefix(l.Value, failed) {
			add(jobOnNode, Failure{Text: l.Value})
		}
	}
	return all
}
