// Package apply makes the saved SDN configuration the applied one, or takes it back, and guards
// both with the lock token. Nodes follow the applied configuration by themselves.
package apply

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"uuid"

	"etcpve/agents/kit/lock"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/sdn/staged"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// ErrLocked refuses a caller who lacks the token of the lock.
var ErrLocked = errors.New("invalid lock token provided! The SDN configuration is locked; 'pvesh delete /cluster/sdn/lock --force 1' breaks the lock")

// WithToken runs a change of the SDN files, unless they are locked with another token. What a
// zone or VNet that it deletes for good has in other files is deleted too.
func WithToken(ctx context.Context, tree pvefs.Tree, token string, change func(context.Context) error) error {
	return lock.With(ctx, tree, sdn.ClusterLock, func(ctx context.Context) error {
		held, err := view.Of(tree).Text(sdn.LockFile)
		if held = strings.TrimSpace(held); held != "" && subtle.ConstantTimeCompare([]byte(held), []byte(token)) != 1 {
			return ErrLocked
		}
		if err := errors.Join(err, tree.MkdirAll("sdn")); err != nil {
			return err
		}
		return removingLeftovers(ctx, tree, change)
	})
}

// Lock locks the configuration and returns the token that every change needs from then on.
func Lock(ctx context.Context, tree pvefs.Tree, allowPending bool) (token string, err error) {
	err = WithToken(ctx, tree, "", func(context.Context) error {
		s, err := staged.Read(view.Of(tree))
		if err != nil {
			return err
		}
		if len(s.Changes) > 0 && !allowPending {
			return errors.New("configuration has pending changes")
		}
		token = uuid.NewV7().String()
		return tree.Save(sdn.LockFile, []byte(token))
	})
	if errors.Is(err, ErrLocked) {
		return "", errors.New("could not acquire the SDN lock: the configuration is already locked")
	}
	return token, err
}

// Unlock removes the lock, whoever holds it.
func Unlock(tree pvefs.Tree) error {
	if err := tree.Remove(sdn.LockFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Commit replaces the applied configuration by the saved one and returns its version. The version
// rises even without changes, so that all nodes apply it again. It must run within WithToken.
func Commit(tree pvefs.Tree) (version int, err error) {
	s, err := readSettled(view.Of(tree))
	if err != nil {
		return 0, err
	}
	if len(s.Problems) > 0 {
		return 0, fmt.Errorf("the SDN configuration was not applied: %w", &refs.RefusedError{Problems: s.Problems})
	}
	content, err := s.Saved.Applied(s.Running)
	if err != nil {
		return 0, err
	}
	return s.Running.Version + 1, tree.Save(sdn.RunningFile, content)
}

// readSettled reads the files until two readings agree, because a transaction may commit between two files.
func readSettled(v *view.View) (staged.State, error) {
	for range 10 {
		s, e1 := staged.Read(v)
		again, e2 := sdn.Saved(v)
		if err := errors.Join(e1, e2); err != nil || len(sdn.Changes(s.Saved, again)) == 0 {
			return s, err
		}
	}
	return staged.State{}, errors.New("the SDN files keep changing; try again")
}
