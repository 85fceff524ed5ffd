package plan

import (
	"cmp"
	"fmt"
	"strings"
)

// String returns the plan for people: one line for each entry, and a summary.
func (r Result) String() string {
	if r.IsEmpty() {
		return "nothing to do\n"
	}
	var b strings.Builder
	interrupting, destroying := 0, 0
	for _, s := range r.Steps {
		fmt.Fprintf(&b, "%s: %s: %s", s.Node, s.Object, s.Text)
		if !strings.Contains(s.Text, s.Reason) {
			fmt.Fprintf(&b, " (%s)", s.Reason)
		}
		if s.Interrupts {
			interrupting++
			b.WriteString(" [interrupts]")
		}
		if s.Destroys {
			destroying++
			b.WriteString(" [destroys data]")
		}
		b.WriteByte('\n')
	}
	writeNotes(&b, "pending", r.Pending)
	writeNotes(&b, "warning", r.Warnings)
	writeNotes(&b, "error", r.Errors)
	writeNotes(&b, "unknown", r.Unknown)
	fmt.Fprintf(&b, "steps: %d, interrupting: %d, destroying data: %d, pending: %d, errors: %d, unknown: %d\n",
		len(r.Steps), interrupting, destroying, len(r.Pending), len(r.Errors), len(r.Unknown))
	return b.String()
}

func writeNotes(b *strings.Builder, class string, notes []Note) {
	for _, n := range notes {
		parts := []string{class, n.Node, cmp.Or(n.Path, n.Agent), n.Key}
		if n.Path != "" && strings.HasPrefix(n.Text, n.Path+":") { // the text has the file, line and key
			parts = parts[:2]
		}
		for _, part := range parts {
			if part != "" {
				b.WriteString(part + ": ")
			}
		}
		b.WriteString(n.Text + "\n")
	}
}
