package guestkit

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// All returns the guests of the cluster whose file system is at tree, each where it is
// at one moment. Who looks into the directories of the nodes one after the other may
// see a guest that moves meanwhile nowhere, and would take it for deleted.
func All(tree pvefs.Tree) ([]layout.Guest, error) {
	if tree.IsAtomic() { // a transaction has no list, but no guest moves in it by itself
		return view.Of(tree).Guests()
	}
	list, err := view.Of(tree).GuestList()
	return list.Guests(), err
}

// Filed returns the VMIDs for which a directory has a file with one of the endings; none if it is missing.
func Filed(dir string, endings ...string) (vmids []uint32, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		for _, ending := range endings {
			stem, ends := strings.CutSuffix(e.Name(), ending)
			if vmid, ok := layout.ParseVMID(stem); ends && ok {
				vmids = append(vmids, vmid)
			}
		}
	}
	return slices.Compact(vmids), err // the entries are sorted
}
