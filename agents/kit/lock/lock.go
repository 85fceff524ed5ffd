// Package lock takes cluster locks. A lock is a directory below priv/lock, held by the process that
// created it.
//
// The protocol is that of the Proxmox VE tools, so they and the agents exclude each other. Only the
// file system breaks a lock, on request, after it was not renewed for its lifetime.
package lock

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Times of the protocol.
const (
	acquireTimeout = 10 * time.Second // to get a lock, unless the context ends earlier
	holdLimit      = 60 * time.Second // to work under one
	renewEvery     = 10 * time.Second
	retry          = time.Second / 4
)

// ErrTimeout says that somebody else kept the lock.
var ErrTimeout = errors.New("got lock request timeout")

// File returns the name of the lock that guards a file of the tree.
func File(path string) string {
	return "file-" + strings.NewReplacer("/", "_", ".", "_").Replace(path)
}

// With runs f under the lock called name of the tree. The context of f ends in
// time for the lock to be still its own.
func With(ctx context.Context, tree pvefs.Tree, name string, f func(context.Context) error) error {
	path := filepath.Join(layout.LockDir, name)
	acquiring, cancel := context.WithTimeout(ctx, acquireTimeout)
	defer cancel()
	if err := acquire(acquiring, tree, path); err != nil {
		return fmt.Errorf("lock '%s': %w", name, err)
	}
	held, cancel := context.WithTimeout(ctx, holdLimit)
	defer cancel()
	return errors.Join(f(held), release(tree, path))
}

// Hold takes the lock called name, for which it waits as long as ctx lasts, and renews it until it is
// given up. Lost is called, in time for the lock to be still its own, if that has failed for too long.
func Hold(ctx context.Context, tree pvefs.Tree, name string, lost func(error)) (giveUp func() error, err error) {
	path := filepath.Join(layout.LockDir, name)
	if err := acquire(ctx, tree, path); err != nil {
		return nil, fmt.Errorf("lock '%s': %w", name, err)
	}
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		err := renew(tree.Path(path), stop)
		if err != nil {
			err = fmt.Errorf("lock '%s' is lost: %w", name, err)
			lost(err)
		}
		ended <- err
	}()
	return func() error {
		close(stop)
		if err := <-ended; err != nil {
			return err // it expires, and may be another's by now
		}
		return release(tree, path)
	}, nil
}

func renew(path string, stop <-chan struct{}) error {
	for renewed := time.Now(); ; {
		select {
		case <-stop:
			return nil
		case <-time.After(renewEvery):
		}
		now := time.Now()
		if now.Sub(renewed) > holdLimit {
			return errors.New("the cluster-wide lock could not be renewed; check that this node has quorum")
		}
		if os.Chtimes(path, now, now) == nil {
			renewed = now
		}
	}
}

func release(tree pvefs.Tree, path string) error {
	if err := tree.Remove(path); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("lock '%s': release: %w", filepath.Base(path), err)
	}
	return nil
}

// acquire creates the directory of a lock.
func acquire(ctx context.Context, tree pvefs.Tree, path string) error {
	for {
		// A new tree may have no place for locks yet.
		err := tree.MkdirAll(filepath.Dir(path))
		if err == nil {
			err = tree.Mkdir(path)
		}
		if err == nil || !os.IsExist(err) {
			return err
		}
		// The time 0 asks for the release of a lock that has expired. While it has
		// not, the file system leaves it as it is, and the error says nothing new.
		_ = os.Chtimes(tree.Path(path), time.Unix(0, 0), time.Unix(0, 0))
		if wait.Sleep(ctx, retry) != nil {
			return ErrTimeout
		}
	}
}
