package txdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"etcpve/cfs/layout/treefile"
)

// MethodLinks are the virtual files that the transaction of a built-in method has as links, so that
// code which is written for the tree works in it.
var MethodLinks = []string{".history", ".members"}

// Atomically makes the changes of a built-in method one commit, or none. It calls edit with a directory
// that stands for the tree, and calls it again after a conflict. The message is for the history, and may
// be empty. The error is an ErrUnsupported where there are no such commits, as for a caller other than root.
func Atomically(ctx context.Context, tree, message string, edit func(tree string) error) error {
	for {
		dir, err := beginMethod(tree, message)
		if err != nil {
			return err
		}
		if err = edit(dir); err == nil {
			if _, err = Apply(dir); err == nil {
				return nil
			}
		}
		_, missing := os.Stat(dir)
		isLost := errors.Is(missing, fs.ErrNotExist) && !treefile.IsUnanswered(err) // with a pmxcfs that has restarted
		Discard(dir)
		switch {
		case !isLost && !errors.Is(err, ErrConflict):
			return err
		case ctx.Err() != nil:
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

func beginMethod(tree, message string) (dir string, err error) {
	dir, err = Begin(tree, "", map[string]string{Method: cmp.Or(message, "edit"), Message: message})
	if errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("%w: only root can open one", ErrUnsupported)
	}
	return dir, err
}

// LacksRoom reports whether a commit was refused for its size, or for that of the tree.
func LacksRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EFBIG)
}

// Together is Atomically for changes that must also be made without root and in a full tree, such as
// those that make room. There edit gets the tree itself, so its saves must be safe in their order.
func Together(ctx context.Context, tree, message string, edit func(tree string) error) error {
	err := Atomically(ctx, tree, message, edit)
	if errors.Is(err, ErrUnsupported) || LacksRoom(err) {
		return edit(tree)
	}
	return err
}
