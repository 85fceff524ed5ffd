package conf

import (
	"context"
	"errors"
	"path/filepath"
	"reflect"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
	"etcpve/cfs/layout/txdir"
)

// Atomically commits all that do changes through its files at once, or nothing. It may call do several
// times, also after a commit whose reply was lost. For a caller other than root, the error is a txdir.ErrUnsupported.
func (f Files) Atomically(ctx context.Context, do func(Files) error) error {
	return f.commitBy(ctx, txdir.Atomically, "", do)
}

// Together is Atomically, but in a full tree and for a caller other than root do saves file by file.
// The message is for the history.
func (f Files) Together(ctx context.Context, message string, do func(Files) error) error {
	return f.commitBy(ctx, txdir.Together, message, do)
}

type committer func(ctx context.Context, tree, message string, edit func(tree string) error) error

func (f Files) commitBy(ctx context.Context, commit committer, message string, do func(Files) error) error {
	edit := func(tree string) error {
		in := f
		in.Tree, in.Patience = tree, Impatient // a transaction does not come back with its daemon
		return do(in)
	}
	return f.Patiently(ctx, func() error {
		return treefile.Do(f.Tree, func() error { return commit(ctx, f.Tree, message, edit) })
	})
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
	path := filepath.Join(f.Tree, e.path)
	if len(e.notes) == 0 && reflect.DeepEqual(e.before, e.after) {
		return draft.SaveOver(path, old, content, 0o640)
	}
	ctx = context.WithoutCancel(ctx)
	save := func(tree string) error {
		err := draft.SaveOver(filepath.Join(tree, e.path), old, content, 0o640)
		if err == nil {
			_ = inventory.NoteEdit(ctx, tree, e.vmid, e.before, e.after, e.notes...)
		}
		return err
	}
	err := draft.SaveOverBy(path, content, func() error { return txdir.Atomically(ctx, f.Tree, "", save) })
	if errors.Is(err, txdir.ErrUnsupported) || txdir.LacksRoom(err) { // or f is in a transaction already
		_ = inventory.AnnounceEdit(ctx, f.Tree, e.vmid, e.before, e.after)
		return save(f.Tree)
	}
	return err
}
