package mounted

import (
	"slices"

	"etcpve/agents/storage/mounts"
	"etcpve/cfs/layout/mounttable"
)

// A Table lists the mounts of a process.
type Table mounttable.Table

type entry = mounttable.Mount

// TableOf returns the mounts that a process has, with the paths that it sees.
func TableOf(pid int) (Table, error) {
	table, err := mounttable.OfProcess(pid)
	return Table(table), err
}

func (t Table) at(path string) []entry { return mounttable.Table(t).At(path) }

// Shows reports whether a path leads to a mount that no mount on a directory above it hides.
func (t Table) Shows(path string) bool {
	return slices.ContainsFunc(t.at(path), func(e entry) bool { return !t.isHidden(e) })
}

// isHidden reports whether a mount, or one that it is on, has a sibling that covers it.
func (t Table) isHidden(e entry) bool {
	_, isHidden := mounts.Table{Table: mounttable.Table(t)}.HiddenBy(e)
	return isHidden
}

// IsAmbiguous reports whether a path has a mount that an unmount of this path would not remove.
func (t Table) IsAmbiguous(path string) bool {
	stack := t.at(path)
	return len(stack) > 1 || slices.ContainsFunc(stack, t.isHidden)
}

// Copies counts the mounts at a path that show the same directory as the lowest one.
func (t Table) Copies(path string) (count int) {
	stack := slices.DeleteFunc(t.at(path), t.isHidden)
	for _, e := range stack {
		if e.Device() == stack[0].Device() && e.Root == stack[0].Root {
			count++
		}
	}
	return count
}

// IsCovered reports whether something else is mounted on top of the mount at a path.
func (t Table) IsCovered(path string) bool {
	return t.Copies(path) < len(slices.DeleteFunc(t.at(path), t.isHidden))
}
