package refs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"etcpve/cfs/format"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Remove deletes the references to an object whose rule is format.Remove, in the tree in a
// directory. Given paths, it changes only those files. It returns the files that it changed or
// removed, and can be repeated after an interruption.
func Remove(ctx context.Context, tree pvefs.Tree, o format.Object, only ...string) (changed []string, err error) {
	return rewrite(ctx, tree, o, only, func(path, content string) (string, string) {
		after, keep := format.Without(path, content, o)
		if !keep {
			return "", content
		}
		return path, after
	})
}

// Rename gives all references to an object another ID, in the tree in a directory, and moves the files
// that are named after it. The caller renames the definition. It returns the files that it changed,
// and can be repeated after an interruption. It refuses to move a file over another.
func Rename(ctx context.Context, tree pvefs.Tree, o format.Object, to string) (changed []string, err error) {
	return rewrite(ctx, tree, o, nil, func(path, content string) (string, string) {
		return format.Renamed(path, content, o, to)
	})
}

// An editor returns a file's new path, or "" to remove it, and its new content.
type editor func(path, content string) (newPath, after string)

func rewrite(ctx context.Context, tree pvefs.Tree, o format.Object, only []string, edit editor) (changed []string, err error) {
	paths := only
	if len(only) == 0 {
		paths, err = Files(view.Of(tree), o)
	}
	for _, path := range paths {
		done, failed := rewriteFile(ctx, tree, path, edit)
		if err = errors.Join(err, failed); done && failed == nil {
			changed = append(changed, path)
		}
	}
	return changed, err
}

func rewriteFile(ctx context.Context, tree pvefs.Tree, path string, edit editor) (changed bool, err error) {
	from, newPath := path, path
	// The references change to match a definition that may not be saved yet, and a user's
	// limits must not keep leftovers in place.
	ctx = pvefs.WithoutChecks(ctx)
	err = tree.Edit(ctx, from, func(before string) (after string, _ error) {
		newPath, after = edit(path, before)
		changed = after != before || newPath != path
		return after, nil
	})
	to := newPath
	switch {
	case err != nil || newPath == path:
		return changed, err
	case newPath == "":
		err = tree.Remove(from)
	default:
		if _, err := os.Lstat(tree.Path(to)); err == nil {
			return false, fmt.Errorf("cannot move %s: %s already exists", path, newPath)
		}
		return true, tree.Rename(from, to)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return changed, err
}
