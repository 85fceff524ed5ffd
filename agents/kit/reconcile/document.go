package reconcile

import (
	"path/filepath"
	"strings"
	"time"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Document is what agents say of a file, as it is read again.
type Document struct {
	State   State // empty where nothing is said
	Time    time.Time
	Pending []Pending
	Errors  []string
	lines   []Line
}

// Now returns the time as documents count it, so that none that is written later is older.
func Now() time.Time { return time.Now().Truncate(time.Millisecond) }

// Read returns what is said of the file at path; it is empty where there is nothing.
func Read(tree pvefs.Tree, path string) Document {
	text, err := tree.ReadFile(filepath.Join(statusDir, path))
	if err != nil {
		return Document{}
	}
	return ParseDocument(string(text))
}

// ParseDocument reads the text of a status document. What it does not understand
// is left out.
func ParseDocument(text string) (d Document) {
	for line := range strings.Lines(text) {
		key, value, ok := strings.Cut(strings.TrimSpace(line), ": ")
		switch {
		case !ok:
		case key == "state":
			d.State = State(value)
		case key == "time":
			d.Time, _ = time.Parse(time.RFC3339, value) // the zero time is older than any wish
		case key == "pending":
			name, reason, _ := strings.Cut(value, ": ")
			d.Pending = append(d.Pending, Pending{name, reason})
		case key == "error":
			d.Errors = append(d.Errors, value)
		default:
			d.lines = append(d.lines, Line{key, value})
		}
	}
	return d
}

// IsOf reports whether a document speaks of this content of its file.
func (d Document) IsOf(content []byte) bool { return d.Value("digest") == layout.Digest(content) }

// Lines returns the lines other than state, time, pending and error.
func (d Document) Lines() []Line { return d.lines }

// Value returns what an agent says first under a key of its own.
func (d Document) Value(key string) string {
	for _, value := range d.Values(key) {
		return value
	}
	return ""
}

// Values returns all that an agent says under a key of its own.
func (d Document) Values(key string) (values []string) {
	for _, l := range d.lines {
		if l.Key == key {
			values = append(values, l.Value)
		}
	}
	return values
}
