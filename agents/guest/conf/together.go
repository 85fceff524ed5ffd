package conf

import (
	"context"
	"errors"
	"reflect"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/layout/pvefs"
)

// Atomically commits all that do changes through its files at once, or nothing. It may call do several
// times, also after a commit whose reply was lost.
func (f Files) Atomically(ctx context.Context, do func(Files) error) error {
	return f.Tree.Retry(ctx, func() error { return f.Tree.Atomically(ctx, "", f.inTree(do)) })
}

// Together is Atomically, but in a full tree, and for a caller other than root, each save of do is a commit of its own.
// The message is for the history.
func (f Files) Together(ctx context.Context, message string, do func(Files) error) error {
	return f.Tree.Retry(ctx, func() error { return f.Tree.Together(ctx, message, f.inTree(do)) })
}

// inTree returns an edit that calls do with the same files in another tree.
func (f Files) inTree(do func(Files) error) func(pvefs.Tree) error {
	return func(tree pvefs.Tree) error {
		f.Tree = tree
		return do(f)
	}
}

// A pendingEdit is a change of a configuration that is about to be saved.
type pendingEdit struct {
	vmid          uint32
	path          string // relative to the tree
	before, after inventory.Summary
	notes         []func(*inventory.Record)
}

// saveWithRecord saves a configuration over the text that was read, in one commit with what that
// changes in the guest's record. A record that cannot be written does not keep the edit from being
// saved; the agent brings it up to date.
func (f Files) saveWithRecord(ctx context.Context, e pendingEdit, old, content []byte) error {
	if len(e.notes) == 0 && reflect.DeepEqual(e.before, e.after) {
		return f.Tree.SaveOver(e.path, old, content)
	}
	ctx = context.WithoutCancel(ctx)
	save := func(tree pvefs.Tree) error {
		err := tree.SaveOver(e.path, old, content)
		if err == nil {
			_ = inventory.NoteEdit(ctx, tree, e.vmid, e.before, e.after, e.notes...)
		}
		return err
	}
	err := f.Tree.SaveOverBy(e.path, content, func() error { return f.Tree.Atomically(ctx, "", save) })
	if errors.Is(err, pvefs.ErrUnsupported) || pvefs.LacksRoom(err) { // or f is in a transaction already
		_ = inventory.AnnounceEdit(ctx, f.Tree, e.vmid, e.before, e.after)
		return save(f.Tree)
	}
	return err
}
