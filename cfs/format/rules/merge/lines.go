package merge

import (
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"etcpve/cfs/format/text"
)

// splitLines returns the lines of a text. Each has a line end.
func splitLines(content string) (lines []string) {
	for _, l := range text.Lines(content) {
		if l.End == "" {
			l.End = "\n"
		}
		lines = append(lines, l.Raw())
	}
	return lines
}

// normalize returns the words of a line, with one blank between them.
func normalize(line string) string { return strings.Join(strings.Fields(line), " ") }

func withoutEnd(line string) string { return strings.TrimRight(line, "\r\n") }

// lineEdits say what one side has done to the lines of the base.
type lineEdits struct {
	becomes  []string   // for each line of the base; "" if it was removed
	inserted [][]string // before each line of the base, and after the last one
	has      map[string]bool
}

func diffLines(base, side []string) lineEdits {
	e := lineEdits{inserted: make([][]string, len(base)+1), has: map[string]bool{}}
	var before, after strings.Builder
	for _, line := range base {
		before.WriteString(withoutEnd(line) + "\n")
	}
	for _, line := range side {
		after.WriteString(withoutEnd(line) + "\n")
		e.has[withoutEnd(line)] = true
	}
	old, offset := before.String(), 0
	for _, edit := range udiff.Lines(old, after.String()) {
		same, removed, added := strings.Count(old[offset:edit.Start], "\n"), strings.Count(old[edit.Start:edit.End], "\n"), strings.Count(edit.New, "\n")
		e.becomes = append(e.becomes, side[:same]...)
		e.pair(base[len(e.becomes):][:removed], side[same:][:added])
		side, offset = side[same+added:], edit.End
	}
	e.becomes = append(e.becomes, side...)
	return e
}

// pair notes that a run of lines was replaced. Each line of the shorter run is paired with the most
// similar one of the longer, so that edits of neighbouring lines do not conflict.
func (e *lineEdits) pair(removed, added []string) {
	for len(removed) > 0 && len(added) > 0 {
		skip := 0
		if spare := len(removed) - len(added); spare > 0 {
			skip = mostSimilar(added[0], removed[:spare+1])
			e.becomes, removed = append(e.becomes, make([]string, skip)...), removed[skip:]
		} else if spare < 0 {
			skip = mostSimilar(removed[0], added[:1-spare])
			e.insert(added[:skip])
			added = added[skip:]
		}
		e.becomes, removed, added = append(e.becomes, added[0]), removed[1:], added[1:]
	}
	e.becomes = append(e.becomes, make([]string, len(removed))...)
	e.insert(added)
}

func (e *lineEdits) insert(lines []string) {
	e.inserted[len(e.becomes)] = append(e.inserted[len(e.becomes)], lines...)
}

// mostSimilar returns the index of the candidate that shares the longest beginning and end with a line.
func mostSimilar(line string, candidates []string) (best int) {
	most := 0
	for i, other := range candidates {
		head, tail, limit := 0, 0, min(len(line), len(other))
		for head < limit && line[head] == other[head] {
			head++
		}
		for head+tail < limit && line[len(line)-1-tail] == other[len(other)-1-tail] {
			tail++
		}
		if head+tail > most {
			best, most = i, head+tail
		}
	}
	return best
}

func isSameLine(a, b string) bool { return (a == "") == (b == "") && withoutEnd(a) == withoutEnd(b) }

// A lineJudge returns the side that wins a line which both have changed. A removed line is "".
type lineJudge func(base, current, wanted string) Side

func always(winner Side) lineJudge { return func(_, _, _ string) Side { return winner } }

// mergeLines merges lists whose order counts. Its conflicts are the lines of the base that the sides
// have changed in different ways.
func mergeLines(base, current, wanted []string, judge lineJudge) (merged []string, conflicts []Conflict) {
	ours, theirs, inBase := diffLines(base, current), diffLines(base, wanted), map[string]bool{}
	for _, line := range base {
		inBase[withoutEnd(line)] = true
	}
	add := func(lines ...string) {
		for _, line := range lines {
			key := withoutEnd(line)
			// One side may have moved a line that the other has removed.
			if wasRemoved := inBase[key] && !(ours.has[key] && theirs.has[key]); line != "" && !wasRemoved {
				merged = append(merged, line)
			}
		}
	}
	for i := range len(base) + 1 {
		add(mergeInsertions(ours.inserted[i], theirs.inserted[i])...)
		switch {
		case i == len(base):
		case isSameLine(theirs.becomes[i], base[i]), isSameLine(theirs.becomes[i], ours.becomes[i]):
			add(ours.becomes[i])
		case isSameLine(ours.becomes[i], base[i]):
			add(theirs.becomes[i])
		default:
			winner := judge(base[i], ours.becomes[i], theirs.becomes[i])
			add(choose(winner, ours.becomes[i], theirs.becomes[i]))
			conflicts = append(conflicts, Conflict{Line: i + 1, Winner: winner})
		}
	}
	return merged, conflicts
}

// mergeInsertions returns the lines that both sides have inserted at one place, the current ones first.
func mergeInsertions(current, wanted []string) []string {
	lacking := func(lines, in []string) []string {
		return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
			return slices.ContainsFunc(in, func(other string) bool { return isSameLine(line, other) })
		})
	}
	if len(lacking(wanted, current)) == 0 {
		return current
	}
	return append(lacking(current, wanted), wanted...)
}
