package conf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
)

// patience is how long work waits, if its place says nothing else, for a tree whose
// daemon was killed, or which has lost its quorum: its daemon is started again, or
// another leader is found.
const (
	patience     = time.Minute
	patiencePoll = 200 * time.Millisecond
)

// away reports whether a failure comes from the tree as a whole: pmxcfs has exited, nothing is
// mounted, or the node had no quorum.
func (f Files) away(err error) bool {
	return treefile.IsDisconnected(err) || f.present() != nil || treefile.IsDueToQuorum(f.Tree, err)
}

// present refuses to conclude anything from a file that is not there while the
// whole tree is not.
func (f Files) present() error {
	if _, err := treefile.StatNow(filepath.Join(f.Tree, "nodes", f.Node)); err != nil {
		return fmt.Errorf("%s: no cluster file system with node %s is mounted here: %w", f.Tree, f.Node, syscall.ENOTCONN)
	}
	return nil
}

// Patiently repeats what fails because the tree is away. Work that is undone
// after its context ended waits too.
func (f Files) Patiently(ctx context.Context, do func() error) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(f.Patience, patience))
	defer cancel()
	for {
		err := do()
		if err == nil || !f.away(err) {
			return err
		}
		if wait.Sleep(ctx, patiencePoll) != nil {
			return err
		}
	}
}

// Read returns a file of the tree.
func (f Files) Read(ctx context.Context, path string) (content []byte, err error) {
	err = f.Patiently(ctx, func() error {
		content, err = treefile.ReadFile(filepath.Join(f.Tree, path))
		if errors.Is(err, os.ErrNotExist) {
			return errors.Join(err, f.present())
		}
		return err
	})
	return content, err
}

// Write replaces a file of the tree in one commit, through a temporary name.
func (f Files) Write(ctx context.Context, path, content string) error {
	path = filepath.Join(f.Tree, path)
	return f.Patiently(ctx, func() error { return draft.Save(path, []byte(content), 0o640) })
}

// Remove removes a file of the tree, if it is there. A guest's file does not stay in the trash.
func (f Files) Remove(ctx context.Context, path string) error {
	return f.Patiently(ctx, func() error {
		err := treefile.Remove(filepath.Join(f.Tree, path))
		if errors.Is(err, os.ErrNotExist) {
			return f.present()
		}
		if g, isGuest := layout.GuestOf(path); isGuest && err == nil {
			return trash.Dir(ctx, f.Tree).ForgetRemoval(g.VMID)
		}
		return err
	})
}

// make writes a file that must not be there yet. An attempt that pmxcfs did not answer may have created
// the file. A restarted pmxcfs may learn of that only with the next attempt. The caller holds the
// guest's lock, because another task would write the same content.
func (f Files) make(ctx context.Context, path, content string) error {
	if _, err := f.Read(ctx, path); !errors.Is(err, os.ErrNotExist) {
		return cmp.Or(err, os.ErrExist)
	}
	path = filepath.Join(f.Tree, path)
	mayBeOurs := false
	attempt := func() error {
		err := draft.Create(path, []byte(content), 0o640)
		if mayBeOurs && errors.Is(err, os.ErrExist) {
			switch text, e := treefile.ReadFile(path); {
			case treefile.IsDisconnected(e):
				return e
			case e == nil && string(text) == content:
				return nil
			}
		}
		mayBeOurs = mayBeOurs || treefile.IsUnanswered(err)
		return err
	}
	return f.Patiently(ctx, func() error { return treefile.Do(path, attempt) })
}

// Configurations lists those of all guests of the cluster, relative to the tree,
// each where it is at one moment.
func (f Files) Configurations(ctx context.Context) (all []string, err error) {
	err = f.Patiently(ctx, func() error {
		guests, err := guestkit.All(f.Tree)
		all = nil
		for _, g := range guests {
			all = append(all, g.Path())
		}
		slices.Sort(all)
		return errors.Join(err, f.present()) // while all of it was read
	})
	return all, err
}

// WhileMounted runs a function that reads the tree, and repeats it while the tree is away: what
// is missing then is not really gone.
func (f Files) WhileMounted(ctx context.Context, read func() error) error {
	return f.Patiently(ctx, func() error {
		if err := f.present(); err != nil {
			return err
		}
		return cmp.Or(read(), f.present())
	})
}
