package guestkit

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/treefile"
)

// All returns the guests of the cluster whose file system is at tree, each where it is
// at one moment. Who looks into the directories of the nodes one after the other may
// see a guest that moves meanwhile nowhere, and would take it for deleted.
func All(tree string) ([]layout.Guest, error) {
	text, err := treefile.ReadFile(filepath.Join(tree, vmlist.File))
	if errors.Is(err, fs.ErrNotExist) {
		return scanned(tree)
	}
	if err != nil {
		return nil, err
	}
	known := lastList.Load()
	if known == nil || !bytes.Equal(known.text, text) {
		guests, err := vmlist.Parse(text)
		if err != nil {
			return nil, err
		}
		known = &parsedList{text, guests}
		lastList.Store(known)
	}
	return slices.Clone(known.guests), nil
}

// lastList spares the agents of a process parsing the same list in each of their rounds.
var lastList atomic.Pointer[parsedList]

type parsedList struct {
	text   []byte
	guests []layout.Guest
}

// scanned is All for a tree that is a plain directory: it looks until it sees the same
// twice.
func scanned(tree string) ([]layout.Guest, error) {
	last, err := scan(tree)
	for err == nil {
		var all []layout.Guest
		if all, err = scan(tree); err == nil && slices.Equal(all, last) {
			return all, nil
		}
		last = all
	}
	return nil, err
}

func scan(tree string) (all []layout.Guest, err error) {
	nodes, err := treefile.ReadDir(filepath.Join(tree, "nodes"))
	if err != nil {
		return nil, err
	}
	for _, node := range nodes {
		for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
			dir := "nodes/" + node.Name() + "/" + kind.Dir()
			entries, err := treefile.ReadDir(filepath.Join(tree, dir))
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // a node may have had no such guest yet
				return nil, err
			}
			for _, e := range entries {
				if g, ok := layout.GuestOf(dir + "/" + e.Name()); ok {
					all = append(all, g)
				}
			}
		}
	}
	return all, nil
}

// Filed returns the VMIDs for which a directory has a file with one of the endings; none if it is missing.
func Filed(dir string, endings ...string) (vmids []uint32, err error) {
	entries, err := treefile.ReadDir(dir)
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
