package guest

import (
	"slices"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A Setting is one "key: value" line of a configuration.
type Setting struct {
	Line       int
	Key, Value string
	Current    bool   // it is in the main section
	Snapshot   string // the name of its snapshot; "" in the main section and among pending changes
}

// Settings returns the settings of the main section, the pending changes and the snapshots, in the
// order of the file. A line that a later one replaces is left out. Values are not checked.
func Settings(kind layout.Kind, lines []text.Line) []Setting {
	var name sectionName
	all, seen := make([]Setting, 0, len(lines)), map[string]int{}
	for _, line := range lines {
		parsed := readLine(kind, line.Words())
		if parsed.kind == headerLine {
			name = sectionOf(kind, parsed.value)
			clear(seen)
		}
		if parsed.kind != settingLine || name.kind == specialSection || name.kind == unknownSection {
			continue
		}
		s := Setting{Line: line.Number, Key: parsed.key, Value: parsed.value, Current: name.kind == mainSection}
		if name.kind == snapshotSection {
			s.Snapshot = name.name
		}
		if earlier, again := seen[s.Key]; again {
			all[earlier].Line = 0
		}
		seen[s.Key] = len(all)
		all = append(all, s)
	}
	return slices.DeleteFunc(all, func(s Setting) bool { return s.Line == 0 })
}
