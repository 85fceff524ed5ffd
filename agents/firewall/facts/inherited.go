package facts

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/cfs/format/firewall/inherited"
)

// inheritedLines returns the lines that stay skipped after an upgrade. If their list cannot be
// read, they fail closed.
func (r *Reader) inheritedLines() *inherited.Lines {
	if r.inherited != nil {
		return r.inherited
	}
	mayExist := func(path string) bool {
		_, err := os.Stat(filepath.Join(r.Tree, path))
		return !errors.Is(err, fs.ErrNotExist)
	}
	// The file system writes the list before it takes a new rule with a missing name, but it needs quorum for that.
	if isMount := mayExist(".members"); isMount && inherited.IsOlderTree(mayExist) {
		return inherited.All
	}
	if content, err := os.ReadFile(filepath.Join(r.Tree, inherited.File)); err == nil {
		r.inherited, _ = inherited.Parse(content)
	}
	return r.inherited
}
