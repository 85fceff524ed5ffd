package treesync

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
)

// withPresentNodeNames returns a source and its base with the names that renamed nodes have now.
func withPresentNodeNames(tree fs.FS, source, base Files) (Files, Files, error) {
	names, err := attachment.FormerNames(view.New(tree))
	if errors.Is(err, fs.ErrPermission) { // only root reads that file
		return source, base, nil
	}
	for _, old := range slices.Sorted(maps.Keys(names)) {
		source, base = renameNode(source, old, names[old]), renameNode(base, old, names[old])
	}
	return source, base, err
}

// renameNode leaves a line that names the new node already, and a path if there is a file with the new one.
func renameNode(files Files, old, name string) Files {
	renamed := maps.Clone(files)
	for path, content := range files {
		_, after := format.Renamed(path, string(content), format.Object{Kind: format.Node, ID: old}, name)
		if after != string(content) {
			was, lines := text.Lines(string(content)), text.Lines(after)
			for _, r := range format.Scan(path, string(content)).ReferencesTo(format.Object{Kind: format.Node, ID: name}) {
				if r.Line > 0 && len(was) == len(lines) {
					lines[r.Line-1] = was[r.Line-1]
				}
			}
			content = []byte(text.Join(lines))
		}
		if rest, isOwn := strings.CutPrefix(path, "nodes/"+old+"/"); isOwn && files["nodes/"+name+"/"+rest] == nil {
			delete(renamed, path)
			path = "nodes/" + name + "/" + rest
		}
		renamed[path] = content
	}
	return renamed
}
