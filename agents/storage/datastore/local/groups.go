package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/cfs/format/user"
)

var _ datastore.GroupManager = Store{}

// groupDir returns the directory of a snapshot's group.
func (s Store) groupDir(n datastore.Snapshot) (string, error) {
	if err := n.CheckGroup(); err != nil {
		return "", err
	}
	dir, err := s.namespace(n.Namespace)
	return filepath.Join(dir, n.Type, n.ID), err
}

// Groups returns the groups of a namespace.
func (s Store) Groups(_ context.Context, namespace string) (all []datastore.Snapshot, err error) {
	dir, err := s.namespace(namespace)
	if err != nil {
		return nil, err
	}
	found, err := filepath.Glob(filepath.Join(quote(dir), "[^.]*", "*"))
	for _, path := range found {
		n := datastore.Snapshot{Namespace: namespace, Type: filepath.Base(filepath.Dir(path)), ID: filepath.Base(path)}
		if n.CheckGroup() == nil {
			all = append(all, n)
		}
	}
	return all, err
}

// makeGroup makes the directories down to a group's.
func (s Store) makeGroup(group string) error {
	below, err := filepath.Rel(s.dir, group)
	if err != nil {
		return err
	}
	dir := s.dir
	for part := range strings.SplitSeq(below, "/") {
		dir = filepath.Join(dir, part)
		if err := makeDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// claimGroup checks that the user may add to a group, whose lock the caller holds. A new group
// becomes the user's.
func (s Store) claimGroup(group string) error {
	of, err := ownerOf(group)
	if errors.Is(err, fs.ErrNotExist) {
		// The owner can read all snapshots, so only root gets those that were copied in without one.
		if found, err := snapshotDirs(group); err != nil || len(found) > 0 && s.user != user.Root {
			return errors.Join(err, fmt.Errorf("the backup group has backups, but its file 'owner' is missing: %w", fs.ErrPermission))
		}
		return writeOwner(group, s.user)
	}
	if err != nil {
		return err
	}
	return backend.CheckOwner(of, s.user)
}

func snapshotDirs(group string) ([]string, error) {
	return filepath.Glob(filepath.Join(quote(group), "*T*Z"))
}

// Owner returns the owner of a snapshot's group, or "" if the group has none.
func (s Store) Owner(_ context.Context, n datastore.Snapshot) (string, error) {
	group, err := s.groupDir(n)
	if err != nil {
		return "", err
	}
	of, err := ownerOf(group)
	if !errors.Is(err, fs.ErrNotExist) {
		return of, err
	}
	if _, err := os.Stat(group); err != nil {
		return "", fmt.Errorf("there is no snapshot of %s/%s: %w", n.Type, n.ID, fs.ErrNotExist)
	}
	return "", nil
}

func ownerOf(group string) (string, error) {
	text, err := os.ReadFile(filepath.Join(group, backend.OwnerFile))
	return strings.TrimSpace(string(text)), err
}

func writeOwner(group, owner string) error {
	return write(filepath.Join(group, backend.OwnerFile), []byte(owner+"\n"))
}

// withGroupLock calls change while no backup is added to a group.
func (s Store) withGroupLock(n datastore.Snapshot, change func(group string) error) error {
	group, err := s.groupDir(n)
	if err != nil {
		return err
	}
	f, err := lock(group, unix.LOCK_EX)
	if err != nil {
		return err
	}
	defer f.Close()
	return change(group)
}

// SetOwner gives a group to another user or token.
func (s Store) SetOwner(_ context.Context, n datastore.Snapshot, owner string) error {
	return s.withGroupLock(n, func(group string) error { return writeOwner(group, owner) })
}

// ForgetGroup removes a group, except for snapshots that are protected or in use.
func (s Store) ForgetGroup(_ context.Context, n datastore.Snapshot) error {
	return s.withGroupLock(n, func(group string) error {
		found, err := snapshotDirs(group)
		for _, dir := range found {
			if isProtected(dir) {
				err = errors.Join(err, fmt.Errorf("snapshot %s is protected", filepath.Base(dir)))
			} else {
				err = errors.Join(err, removeUnused(dir))
			}
		}
		if err != nil {
			return fmt.Errorf("group %s/%s was only partially deleted: %w", n.Type, n.ID, err)
		}
		return os.RemoveAll(group)
	})
}
