// Package holder writes the records that name the one node which runs a guest, and tells agents what
// those records allow.
//
// Every change is a compare-and-swap in the cluster file system. An unreachable node keeps its
// records.
package holder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Update changes the record of a guest if change returns true, and reports whether it did. change
// is called again if somebody else was quicker. A record without a node is removed.
func Update(ctx context.Context, tree pvefs.Tree, vmid uint32, change func(*holding.Record) bool) (changed bool, err error) {
	path := holding.Path(vmid)
	for ctx.Err() == nil {
		before, err := tree.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			err = makeDir(tree)
		}
		if err != nil {
			return false, fmt.Errorf("cannot read or write the record in .holders that says which node runs the guest: %w", err)
		}
		r, err := holding.Parse(before).InForce(view.Of(tree))
		if err != nil || !change(&r) {
			return false, err
		}
		if err = tree.SaveOver(path, before, r.Format(before)); err == nil {
			if r.Node == "" && !tree.IsAtomic() { // a transaction would remove the record as it was, which is refused
				_ = tree.Remove(path) // the file system refuses if another node has claimed it meanwhile
			}
			return true, nil
		}
		if now, _ := tree.ReadFile(path); !errors.Is(err, pvefs.ErrChanged) && (now == nil || bytes.Equal(now, before)) {
			return false, fmt.Errorf("cannot read or write the record in .holders that says which node runs the guest: %w", err)
		}
	}
	return false, ctx.Err()
}

// makeDir creates the directory of the records, but not on a bare mount point.
func makeDir(tree pvefs.Tree) error {
	if _, err := tree.Stat(holding.Dir); err == nil {
		return nil
	}
	if _, err := tree.Stat("nodes"); err != nil {
		return err
	}
	if err := tree.Mkdir(holding.Dir); !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// Claim makes a node the holder of a guest that it runs or is about to start. It returns false if
// the guest is held elsewhere.
func Claim(ctx context.Context, tree pvefs.Tree, g layout.Guest, volumes []string) (bool, error) {
	return Update(ctx, tree, g.VMID, func(r *holding.Record) bool {
		if r.IsElsewhere(g.Node) {
			return false
		}
		*r = holding.Record{Node: g.Node, Kind: g.Kind, State: holding.Running, Volumes: volumes, Problem: r.Problem}
		return true
	})
}

// Release removes the record of a guest if it names a node.
func Release(ctx context.Context, tree pvefs.Tree, vmid uint32, node string) error {
	_, err := Update(ctx, tree, vmid, func(r *holding.Record) bool {
		held := r.Node == node
		*r = holding.Record{}
		return held
	})
	return err
}

// RemoveIfReleased removes the empty record that a release in a transaction has left.
func RemoveIfReleased(ctx context.Context, tree pvefs.Tree, vmid uint32) error {
	_, err := Update(ctx, tree, vmid, func(r *holding.Record) bool {
		_, missing := tree.Stat(holding.Path(vmid))
		return r.Node == "" && missing == nil
	})
	return err
}

// Announce tells the cluster that a node has records for all its running guests of a kind, and
// which of them are strays.
func Announce(tree pvefs.Tree, node string, kind layout.Kind, strays []uint32) error {
	var text []byte
	for _, vmid := range strays {
		text = fmt.Appendln(text, vmid)
	}
	path := holding.MarkerPath(node, kind)
	if now, err := tree.ReadFile(path); err == nil && bytes.Equal(now, text) {
		return nil
	}
	if err := makeDir(tree); err != nil {
		return err
	}
	return tree.Save(path, text)
}
