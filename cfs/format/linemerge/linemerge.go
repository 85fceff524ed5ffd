// Package linemerge merges two versions of a text that have a common base, line by line. Undo, the
// rollback of a transaction and GitOps use it to keep edits that others have made meanwhile.
package linemerge

import (
	"cmp"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"
)

// Merge applies the differences between base and wanted to current. It leaves out those that collide
// with an edit in current, and returns the line of base with the first collision, or 0.
func Merge(base, current, wanted string) (merged string, conflictLine int) {
	kept := udiff.Lines(base, current)
	all := slices.Clone(kept)
	for _, w := range udiff.Lines(base, wanted) {
		if slices.Contains(kept, w) {
			continue
		}
		i := slices.IndexFunc(kept, func(k udiff.Edit) bool { return k.Start < w.End && w.Start < k.End || changesHeading(base, w, k) })
		if i < 0 {
			all = append(all, w)
		} else if conflictLine == 0 {
			conflictLine = 1 + strings.Count(base[:max(w.Start, kept[i].Start)], "\n")
		}
	}
	// At one place, an insertion comes before a replacement, and current lines before wanted ones.
	slices.SortStableFunc(all, func(a, b udiff.Edit) int { return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.End, b.End)) })
	merged, err := udiff.Apply(base, all)
	if err != nil { // edits that overlap were left out above
		return current, 1
	}
	return merged, conflictLine
}

// changesHeading reports whether a wanted edit removes the [HEADING] under which lines were added.
func changesHeading(base string, wanted, kept udiff.Edit) bool {
	hasHeading := func(text string) bool { return strings.Contains("\n"+text, "\n[") }
	added := strings.TrimSpace(kept.New)
	return kept.Start >= wanted.End && added != "" && added[0] != '[' &&
		hasHeading(base[wanted.Start:wanted.End]) && !hasHeading(base[wanted.End:kept.Start])
}
