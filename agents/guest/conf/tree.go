package conf

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
)

// Read returns a file of the tree.
func (f Files) Read(ctx context.Context, path string) (content []byte, err error) {
	err = f.Tree.Retry(ctx, func() error {
		content, err = f.Tree.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			return errors.Join(err, f.Tree.CheckMounted(f.Node))
		}
		return err
	})
	return content, err
}

// Write replaces a file of the tree in one commit, through a temporary name.
func (f Files) Write(ctx context.Context, path, content string) error {
	return f.Tree.Retry(ctx, func() error { return f.Tree.Save(path, []byte(content)) })
}

// Remove removes a file of the tree, if it is there. A guest's file does not stay in the trash.
func (f Files) Remove(ctx context.Context, path string) error {
	return f.Tree.Retry(ctx, func() error {
		err := f.Tree.Remove(path)
		if errors.Is(err, os.ErrNotExist) {
			return f.Tree.CheckMounted(f.Node)
		}
		if g, isGuest := layout.GuestOf(path); isGuest && err == nil {
			return trash.Dir(ctx, f.Tree).ForgetRemoval(g.VMID)
		}
		return err
	})
}

// make writes a file that must not be there yet. The caller holds the guest's lock, because
// another task would write the same content.
func (f Files) make(ctx context.Context, path, content string) error {
	if _, err := f.Read(ctx, path); !errors.Is(err, os.ErrNotExist) {
		return cmp.Or(err, os.ErrExist)
	}
	return f.Tree.Create(path, []byte(content))
}

// Configurations lists those of all guests of the cluster, relative to the tree,
// each where it is at one moment.
func (f Files) Configurations(ctx context.Context) (all []string, err error) {
	err = f.Tree.Retry(ctx, func() error {
		guests, err := guestkit.All(f.Tree)
		all = nil
		for _, g := range guests {
			all = append(all, g.Path())
		}
		slices.Sort(all)
		return errors.Join(err, f.Tree.CheckMounted(f.Node)) // while all of it was read
	})
	return all, err
}

// WhileMounted runs a function that reads the tree, and repeats it while the tree is away: what
// is missing then is not really gone.
func (f Files) WhileMounted(ctx context.Context, read func() error) error {
	return f.Tree.Retry(ctx, func() error {
		if err := f.Tree.CheckMounted(f.Node); err != nil {
			return err
		}
		return cmp.Or(read(), f.Tree.CheckMounted(f.Node))
	})
}
