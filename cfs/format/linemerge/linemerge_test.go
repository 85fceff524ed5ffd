package linemerge

import "testing"

func TestMerge(t *testing.T) {
	for name, c := range map[string]struct {
		base, current, wanted, merged string
		conflictLine                  int
	}{
		"different lines":         {"a\nb\nc\n", "A\nb\nc\n", "a\nb\nC\n", "A\nb\nC\n", 0},
		"the same edit":           {"a\nb\n", "a\nB\n", "a\nB\n", "a\nB\n", 0},
		"two lines at the end":    {"a\n", "a\nx\n", "a\ny\n", "a\nx\ny\n", 0},
		"a collision and an edit": {"a\nb\nc\n", "a\nb\nx\n", "A\nb\ny\n", "A\nb\nx\n", 3},
		"a heading in use":        {"[A]\na\n[B]\nb\n", "[A]\na\n[B]\nb\nx\n", "[A]\na\n", "[A]\na\n[B]\nb\nx\n", 5},
	} {
		if merged, line := Merge(c.base, c.current, c.wanted); merged != c.merged || line != c.conflictLine {
			t.Errorf("%s: got %q and line %d, want %q and %d", name, merged, line, c.merged, c.conflictLine)
		}
	}
}
