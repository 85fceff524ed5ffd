package problem

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// The status documents of a node's agent. No file of the tree has these names.
const (
	// SummaryName is the document for people, which the cluster file system merges with those of the other nodes.
	SummaryName = "problems"
	// EntriesName is the document in the node's directory that programs and the other agents read.
	EntriesName = "alerts"
)

// A State is where a problem is in its life, as one node sees it.
type State string

// The states of an entry.
const (
	Waiting State = "waiting" // the condition holds, but not yet for its duration
	Active  State = "active"
	Held    State = "held"  // it was active, and cannot be observed now
	Ended   State = "ended" // it is over, and that has yet to be notified
)

// An Entry is a problem that a node keeps track of.
type Entry struct {
	Problem
	State  State  `json:"state"`
	Sender string `json:"sender,omitempty"` // the node that has notified its beginning, or stands in for that node

	// HasNotified says that this very node has notified the beginning, and so will notify the end.
	HasNotified bool `json:"notified,omitempty"`
	// Incident identifies the notification of the beginning. A problem that comes back gets another.
	Incident string `json:"incident,omitempty"`
}

// A Resolution records that a node has notified the end of a problem, for the nodes that were away then.
type Resolution struct {
	ID       string `json:"id"`
	Incident string `json:"incident,omitempty"`
	Time     int64  `json:"time"` // Unix time
}

// IsOpen reports whether the problem has begun and not ended.
func (e Entry) IsOpen() bool { return e.State == Active || e.State == Held }

// IsListed reports whether the entry belongs in the list of problems.
func (e Entry) IsListed() bool {
	return e.IsOpen() || e.State == Waiting && Conditions[e.Condition].IsListedAtOnce
}

func entriesPath(node string) string { return "nodes/" + node + "/" + EntriesName }

// EntriesReport returns the document with a node's entries. If they are too many, the last ones are left out.
func EntriesReport(node string, entries []Entry, resolved []Resolution) reconcile.Report {
	r := reconcile.Report{Path: entriesPath(node), Content: []byte{}}
	for _, one := range resolved {
		text, _ := json.Marshal(one) // of strings and numbers
		r.Lines = append(r.Lines, reconcile.Line{Key: "resolved", Value: string(text)})
	}
	for _, e := range entries {
		text, _ := json.Marshal(e) // of strings and numbers
		r.Lines = append(r.Lines, reconcile.Line{Key: "entry", Value: string(text)})
	}
	return r
}

// SummaryReport returns a node's part of .status/problems.
func SummaryReport(node string, problems []Problem) reconcile.Report {
	r := reconcile.Report{Path: SummaryName, Content: []byte{}, PerNode: true}
	for _, p := range problems {
		text := p.Text + ". " + p.Advice()
		switch {
		case p.Silenced != "":
			r.Lines = append(r.Lines, reconcile.Line{Key: "silenced on " + node, Value: text})
		case p.Severity == Error:
			r.Errors = append(r.Errors, text)
		case p.Severity == Warning:
			r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: text})
		default:
			r.Lines = append(r.Lines, reconcile.Line{Key: "notice on " + node, Value: text})
		}
	}
	return r
}

// Published are the entries of one node.
type Published struct {
	Entries   map[string]Entry // by ID
	IsPartial bool             // the document had no room for all
	Resolved  []Resolution
}

// ReadNode returns what a node has published, unless its agent is not running.
func ReadNode(tree pvefs.Tree, node string) (p Published, isRunning bool) {
	document := reconcile.Read(tree, entriesPath(node))
	p = Published{Entries: map[string]Entry{}, IsPartial: document.Value("omitted") != ""}
	for _, text := range document.Values("entry") {
		var e Entry
		if json.Unmarshal([]byte(text), &e) == nil {
			p.Entries[e.ID()] = e
		}
	}
	for _, text := range document.Values("resolved") {
		var one Resolution
		if json.Unmarshal([]byte(text), &one) == nil {
			p.Resolved = append(p.Resolved, one)
		}
	}
	return p, document.State == reconcile.Applied
}

// OnlineNodes returns the sorted names of the nodes that answer, including the local one.
func OnlineNodes(m members.Members) []string {
	nodes := []string{m.Self}
	for name, n := range m.Nodes {
		if n.Online && name != m.Self {
			nodes = append(nodes, name)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Read returns the problems that the online nodes report, the worst first. A node that reports nothing is a problem too.
func Read(tree pvefs.Tree) ([]Problem, error) {
	m, err := view.Of(tree).Members()
	if err != nil {
		return nil, fmt.Errorf("cannot read the members of the cluster: %w", err)
	}
	byID := map[string]Problem{}
	for _, node := range slices.Backward(OnlineNodes(m)) { // so the first node's text counts
		published, isRunning := ReadNode(tree, node)
		gap := Problem{Condition: NotChecked, Node: node, Object: "node"}
		switch {
		case !isRunning:
			gap.Severity, gap.Text = Warning, fmt.Sprintf("Node %s is not checked, because its agent 'alerts' is not running", node)
			byID[gap.ID()] = gap
			continue
		case published.IsPartial:
			gap.Severity, gap.Text = Notice, fmt.Sprintf("Node %s has too many problems to list, so the least severe are left out", node)
			byID[gap.ID()] = gap
		}
		for id, e := range published.Entries {
			if e.IsListed() {
				byID[id] = e.Problem
			}
		}
	}
	return slices.SortedFunc(maps.Values(byID), Compare), nil
}
