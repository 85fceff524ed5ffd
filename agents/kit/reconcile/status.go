package reconcile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/cfs/cli"
	"etcpve/cfs/format/report"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// statusDir holds, at the path of a file, what the agents say of it.
const statusDir = ".status"

// A State is the first line of a status document.
type State = report.State

// The states of a file.
const (
	Applied  = report.Applied
	Deferred = report.Pending
	Unknown  = report.Unknown
	Failed   = report.Failed
)

// timeForm is RFC 3339 with milliseconds.
const timeForm = "2006-01-02T15:04:05.000Z07:00"

// The file system takes 32 KiB of a document. A longer one is cut, errors last.
const (
	maxDocument = 31 << 10
	maxLine     = 4 << 10
)

// A Publisher writes status documents. It writes nothing while the tree is not mounted.
type Publisher struct {
	Tree pvefs.Tree
	Node string
}

// Publish says what came of a run, unless that is said already. A failure is
// said each time, with its time: whoever asked for another try can tell that it
// was made.
func (p Publisher) Publish(r Report, err error) error {
	if r.Path == "" || !p.hasStatusDir() {
		return nil
	}
	path := filepath.Join(statusDir, r.Path)
	if r.Content == nil {
		if e := p.Tree.Remove(path); e != nil && !os.IsNotExist(e) {
			return e
		}
		return nil
	}
	text := p.document(r, err, time.Now())
	own := path
	if r.PerNode { // reading path would give the merge of all nodes
		own = filepath.Join(statusDir, "nodes", p.Node, r.Path)
	}
	old, e := p.Tree.ReadFile(own)
	if e == nil && err == nil && lasting(string(old)) == lasting(text) {
		return nil
	}
	return p.writeDocument(r.Path, []byte(text))
}

func (p Publisher) hasStatusDir() bool {
	_, err := p.Tree.Stat(statusDir)
	return err == nil
}

// writeDocument replaces a document. pmxcfs makes its directories, and shows it whole when it is closed.
func (p Publisher) writeDocument(of string, text []byte) error {
	return p.Tree.Write(filepath.Join(statusDir, of), text)
}

func (p Publisher) document(r Report, err error, now time.Time) string {
	var b strings.Builder
	omitted := 0
	line := func(key, value string) {
		if key == "error" || key == "pending" || key == "warning" || key == "reason" {
			value = cli.WithoutInternals(value)
		}
		if len(value) > maxLine {
			value = strings.ToValidUTF8(value[:maxLine], "") + "…"
		}
		room := maxDocument
		if key != "error" {
			room -= 2 * maxLine
		}
		if b.Len()+len(key)+len(value) > room {
			omitted++
			return
		}
		fmt.Fprintf(&b, "%s: %s\n", key, strings.ReplaceAll(value, "\n", " "))
	}
	line("state", string(stateOf(r, err)))
	line("digest", layout.Digest(r.Content))
	line("node", p.Node)
	line("time", now.UTC().Format(timeForm))
	if r.PerNode {
		line(report.PerNode.Key, report.PerNode.Value)
	}
	if !layout.IsTask(r.Path) { // the status of a task is its log, which outlasts its process
		line(report.OwnProcess().Key, report.OwnProcess().Value)
	}
	for _, l := range r.Lines {
		line(l.Key, l.Value)
	}
	for _, pending := range r.Pending {
		line("pending", pending.Key+": "+pending.Reason)
	}
	for _, text := range r.Errors {
		line("error", text)
	}
	if err != nil {
		// Joined errors are separate lines of one text.
		for text := range strings.SplitSeq(err.Error(), "\n") {
			line("error", text)
		}
	}
	if omitted > 0 {
		fmt.Fprintf(&b, "omitted: %d lines\n", omitted)
	}
	return b.String()
}

func stateOf(r Report, err error) State {
	switch {
	case err != nil || len(r.Errors) > 0:
		return Failed
	case len(r.Pending) > 0:
		return Deferred
	}
	return Applied
}

// lasting is a document without the lines that differ though nothing happened.
func lasting(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "time: ") && !strings.HasPrefix(line, "version: ") {
			b.WriteString(line)
		}
	}
	return b.String()
}
