package mounts

import (
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout/mounttable"
)

// HiddenBy returns the mount on a directory above m that keeps the path of m from leading to it.
func (t Table) HiddenBy(m mounttable.Mount) (cover mounttable.Mount, isHidden bool) {
	for _, other := range t.Table {
		switch {
		case other.ID == m.ID, other.ID == other.Parent: // the root of a namespace is its own parent
		case other.ID == m.Parent:
			cover, isHidden = t.HiddenBy(other)
		case other.Parent == m.Parent && other.Mountpoint != m.Mountpoint:
			cover, isHidden = other, guest.Covers(other.Mountpoint, m.Mountpoint)
		}
		if isHidden {
			return cover, true
		}
	}
	return mounttable.Mount{}, false
}

// Visible returns the mount to which the path of m leads: m itself, one on top of it, or one that hides it.
func (t Table) Visible(m mounttable.Mount) mounttable.Mount {
	if cover, isHidden := t.HiddenBy(m); isHidden {
		return cover
	}
	for _, other := range t.At(m.Mountpoint) {
		if other.Parent == m.ID && other.ID != m.ID {
			return t.Visible(other)
		}
	}
	return m
}
