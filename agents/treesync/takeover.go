package treesync

import (
	"errors"
	"fmt"
	"io/fs"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A TakeoverError says that a change moves a guest away from a node that is offline. The guest may
// still run there, and its new node would start it from an older copy of its disks.
type TakeoverError struct{ Guest layout.Guest }

func (e *TakeoverError) Error() string {
	return fmt.Sprintf("it moves guest %d away from node %s, which is offline; if that node is switched off, move the file by hand", e.Guest.VMID, e.Guest.Node)
}

// CheckTakeovers returns a TakeoverError for the first such change.
func CheckTakeovers(tree *view.View, changes []Change) error {
	m, err := tree.Members()
	if errors.Is(err, fs.ErrNotExist) { // a copy of the tree has no members
		return nil
	}
	for _, c := range changes {
		g, isMoved := layout.GuestOf(c.From)
		if node, isMember := m.Nodes[g.Node]; isMoved && isMember && !node.Online {
			return &TakeoverError{g}
		}
	}
	return err
}
