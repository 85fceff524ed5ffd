package pvefs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"etcpve/cfs/layout/txdir"
)

// Atomically makes the changes of a built-in method one commit, or none. It calls edit with the tree of a
// transaction, and calls it again after a conflict. The message is for the history, and may be empty.
// The error is an ErrUnsupported for a user other than root, and if t is in a transaction already.
func (t Tree) Atomically(ctx context.Context, message string, edit func(Tree) error) error {
	for {
		tx, err := t.Begin("", map[string]string{txdir.Method: cmp.Or(message, "edit"), txdir.Message: message})
		if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w: only root can open one", ErrUnsupported)
		}
		if err != nil {
			return err
		}
		err = edit(tx.Tree)
		isInterrupted := IsDisconnected(err) && t.waiter != nil // before the commit, so nothing has changed
		if err == nil {
			_, err = tx.Commit()
		}
		if err == nil {
			return nil
		}
		_, missing := tx.Stat(".")
		isLost := errors.Is(missing, fs.ErrNotExist) && !IsUnanswered(err) // with a pmxcfs that has restarted
		tx.Discard()
		if !isInterrupted && !isLost && !errors.Is(err, ErrConflict) {
			return err
		}
		if ctx.Err() != nil {
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

// Together is Atomically for changes that must also be made in a full tree, such as those that make room,
// or without a transaction of their own. Then edit gets t itself, so its saves must be safe in their order.
func (t Tree) Together(ctx context.Context, message string, edit func(Tree) error) error {
	err := t.Atomically(ctx, message, edit)
	if errors.Is(err, ErrUnsupported) || LacksRoom(err) {
		return edit(t)
	}
	return err
}

// LacksRoom reports whether a commit was refused for its size, or for that of the tree.
func LacksRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EFBIG)
}

// IsAtomic reports whether t is the tree that Atomically gives to its edit.
func (t Tree) IsAtomic() bool { return filepath.Base(filepath.Dir(t.dir)) == txdir.Methods }

// Mount returns the tree itself, also for the one that Atomically gives to its edit.
func (t Tree) Mount() Tree {
	if t.IsAtomic() {
		return At(filepath.Dir(filepath.Dir(t.dir)))
	}
	return t
}
