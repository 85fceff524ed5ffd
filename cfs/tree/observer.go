package tree

import "etcpve/cfs/layout"

// An Observer hears of each change before any reader can see it. The tree is locked meanwhile, so it must
// neither wait nor read the tree.
type Observer interface {
	// Change gets the paths whose entries change, and the directories whose lists of names do.
	Change(paths []string)
	// ChangeAll says that any path may change.
	ChangeAll()
}

// Observe sets the tree's one observer.
func (t *Tree) Observe(o Observer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observer = o
}

// announce tells an observer what Publish is about to change. Only empty directories are renamed, so no other path changes.
func (x *Txn) announce(o Observer) {
	var paths []string
	for inode, next := range x.entries {
		from, existed := pathOf(x.t.entry, inode) // a claim did not
		to, exists := pathOf(x.get, inode)
		if existed && exists && from == to && !next.isClaim() {
			paths = append(paths, to)
			continue
		}
		if existed {
			paths = appendWithParent(paths, from)
		}
		if exists {
			paths = appendWithParent(paths, to)
		}
	}
	o.Change(paths)
}

func appendWithParent(paths []string, path string) []string {
	dir, _ := layout.Split(path)
	return append(paths, path, dir)
}
