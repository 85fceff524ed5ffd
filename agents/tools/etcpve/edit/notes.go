package edit

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/text"
)

// notePrefix begins the lines that are added for the user, and taken out before the text is used.
const notePrefix = "# etcpve-edit: "

// A note is a remark that the editor shows below a line, or at the top for line 0.
type note struct {
	line int
	text string
}

// String is the note as it is printed.
func (n note) String() string {
	if n.line == 0 {
		return n.text
	}
	return fmt.Sprintf("line %d: %s", n.line, n.text)
}

func notesOf(problems []text.Error) (notes []note) {
	for _, p := range problems {
		notes = append(notes, note{p.Line, (&text.Error{Key: p.Key, Message: p.Message}).Error()})
	}
	return notes
}

// conflictNotes quotes the lines of either side that a merge has dropped. It returns nil without conflicts.
func conflictNotes(conflicts []merge.Conflict, base, theirs, yours, merged string) (notes []note) {
	if len(conflicts) == 0 {
		return nil
	}
	for _, c := range conflicts {
		notes = append(notes, note{text: "somebody else has also changed " + c.String()})
	}
	for _, side := range [][2]string{{"their", theirs}, {"your", yours}} {
		for _, line := range linesNotIn(side[1], base+"\n"+merged) {
			notes = append(notes, note{text: side[0] + " line is left out: " + line})
		}
	}
	return append(notes, note{text: "delete these notes to accept the text"})
}

// linesNotIn returns the lines of a text that another one lacks, without empty ones.
func linesNotIn(content, other string) []string {
	known := map[string]bool{"": true}
	for line := range strings.SplitSeq(other, "\n") {
		known[line] = true
	}
	return slices.DeleteFunc(strings.Split(content, "\n"), func(line string) bool { return known[line] })
}

func withNotes(content string, notes []note) string {
	if len(notes) == 0 {
		return content
	}
	lines := slices.Collect(strings.Lines(content))
	below := map[int]string{}
	for _, n := range notes {
		below[min(n.line, len(lines))] += notePrefix + strings.ReplaceAll(n.text, "\n", " ") + "\n"
	}
	var b strings.Builder
	b.WriteString(notePrefix + "not saved yet; to give up, quit without a change. Lines like this one are not saved.\n" + below[0])
	for i, line := range lines {
		b.WriteString(strings.TrimSuffix(line, "\n") + "\n" + below[i+1])
	}
	return b.String()
}

func withoutNotes(content string) string {
	isNote := func(line string) bool {
		return strings.HasPrefix(strings.TrimLeft(line, " \t"), strings.TrimSpace(notePrefix))
	}
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(content)), isNote), "")
}
