package virtual

import (
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// EffectiveName is the directory that shows the guests' files with their profiles applied.
const EffectiveName = ".effective"

// Effective is .effective. It has the guests' files at their paths in the tree, and nothing else.
type Effective struct {
	Node string
	Tree *tree.Tree
}

// leadsToGuests reports whether guests' files can be in a directory or below it.
func leadsToGuests(dir string) bool {
	parts := strings.Split(dir, "/")
	switch len(parts) {
	case 1, 2:
		return dir == "" || parts[0] == "nodes"
	case 3:
		return parts[0] == "nodes" && (parts[2] == layout.QEMU.Dir() || parts[2] == layout.LXC.Dir())
	}
	return false
}

func (e Effective) links() []layout.Link {
	return slices.DeleteFunc(slices.Clone(layout.Links(e.Node)), func(l layout.Link) bool { return !leadsToGuests(l.Target) })
}

// Stat describes a guest's file, or a directory or link on the way to one.
func (e Effective) Stat(path string) (Info, error) {
	if info, ok := linkAt(e.Node, path); ok && leadsToGuests(info.Link) {
		return info, nil
	}
	entry, ok := e.Tree.Lookup(path)
	if ok && entry.Dir && leadsToGuests(path) {
		return mirror(path, entry.Mtime), nil
	}
	content, err := e.Read(path, 0)
	return Info{Mode: layout.Mode(path, false) &^ 0o222, Size: len(content), Time: entry.Mtime}, err
}

// List returns the guests' files in a directory, and the directories that lead to more.
func (e Effective) List(path string) (items []Item, err error) {
	dir, ok := e.Tree.Lookup(path)
	if !ok || !dir.Dir || !leadsToGuests(path) {
		return nil, ErrNotExist
	}
	for _, entry := range e.Tree.List(dir.Inode) {
		below := layout.Join(path, entry.Name)
		if _, isGuest := layout.GuestOf(below); entry.Dir && leadsToGuests(below) || !entry.Dir && isGuest {
			items = append(items, Item{Name: entry.Name, Dir: entry.Dir})
		}
	}
	if path == "" {
		for _, l := range e.links() {
			items = append(items, Item{Name: l.Name, Link: true})
		}
	}
	return sorted(items), nil
}

// Read returns the merged text. If the profile cannot be used, it is one line with the reason,
// which is no valid configuration.
func (e Effective) Read(path string, _ uint32) ([]byte, error) {
	g, isGuest := layout.GuestOf(path)
	file, ok := e.Tree.Lookup(path)
	if !isGuest || !ok || file.Dir {
		return nil, ErrNotExist
	}
	profiles, _ := e.Tree.Lookup(guest.ProfilesFile)
	text, err := guest.ParseProfiles(string(profiles.Data)).Effective(g, string(file.Data))
	if err != nil {
		text = "ERROR " + err.Error() + "\n"
	}
	return []byte(text), nil
}
