package history

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A Lifetime tells the latest guest with a VMID from earlier ones.
type Lifetime struct {
	Created   Version // its first version; zero if the history knows no earlier guest
	Destroyed uint64  // index of the commit that removed it; 0 while it exists
}

// GuestLifetime returns the lifetime of the latest guest with a VMID, whatever its node and kind.
func GuestLifetime(tree string, vmid uint32) (l Lifetime, err error) {
	all, err := guestVersions(tree, vmid)
	if err != nil {
		return l, err
	}
	saved := map[uint64]bool{}
	for _, v := range all {
		saved[v.Index] = saved[v.Index] || !v.Removed
	}
	// A migration is one commit that removes a file and creates another.
	all = slices.DeleteFunc(all, func(v Version) bool { return v.Removed && saved[v.Index] })
	for i, v := range slices.Backward(all) {
		switch {
		case !v.Removed:
		case i == len(all)-1:
			l.Destroyed = v.Index
		case i == 0 || !isSaveByRename(tree, all[i-1], v, all[i+1]):
			l.Created = all[i+1]
			return l, nil
		}
	}
	return l, nil
}

// guestVersions returns the versions of all configurations with a VMID, oldest first.
func guestVersions(tree string, vmid uint32) (all []Version, err error) {
	nodes, err := os.ReadDir(filepath.Join(tree, Dir, "nodes"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, node := range nodes {
		for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
			log, err := Log(tree, layout.Guest{VMID: vmid, Node: node.Name(), Kind: kind}.Path())
			if err != nil {
				return nil, err
			}
			all = append(all, log...)
		}
	}
	slices.SortStableFunc(all, func(a, b Version) int { return cmp.Compare(a.Index, b.Index) })
	return all, nil
}

// renameSeconds is how long an editor may take between renaming a file and writing the new one.
const renameSeconds = 10

// isSaveByRename reports whether a removal was part of a save: the file was renamed to a backup,
// such as 100.conf.bak, and the same user wrote the same guest again at once.
func isSaveByRename(tree string, before, removal, after Version) bool {
	if after.File != removal.File || after.User != removal.User || after.Time-removal.Time > renameSeconds {
		return false
	}
	was, e1 := Content(tree, before)
	is, e2 := Content(tree, after)
	if e1 != nil || e2 != nil || identity(after.File, was) != identity(after.File, is) {
		return false
	}
	dir, name := layout.Split(removal.File)
	entries, _ := os.ReadDir(filepath.Join(tree, Dir, dir)) // without them, no backup is known
	for _, e := range entries {
		if e.Name() == name || !strings.Contains(e.Name(), name) {
			continue
		}
		log, _ := Log(tree, layout.Join(dir, e.Name()))
		if slices.ContainsFunc(log, func(v Version) bool { return v.Index == removal.Index && !v.Removed }) {
			return true
		}
	}
	return false
}

// identity returns the settings that a newly created guest does not share with an earlier one.
func identity(path, content string) [2]string {
	g, _ := layout.GuestOf(path)
	c, _ := guest.Parse(g.Kind, g.VMID, content)
	return [2]string{c.Main.Get("smbios1"), c.Main.Get("rootfs")}
}
