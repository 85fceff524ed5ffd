// Package tx changes several files of the tree in one commit, through the directory .tx of the mount.
//
// It never checks a user's rights: its callers do that first. Paths are relative to the root of the
// tree. In a map of files, nil content stands for a missing file and []byte{} for an empty one.
package tx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/txdir"
)

// The causes of a failure that callers act on. The error's text has the reasons.
var (
	ErrConflict = pvefs.ErrConflict
	ErrRefused  = pvefs.ErrRefused
)

// Options describe a transaction. All may be left out.
type Options struct {
	Name    string        // default: a random one
	Author  string        // one word; default: the user of pvefs.Tree.As
	Message string        // at most 4 KiB
	Confirm time.Duration // the commit is rolled back unless it is confirmed within this time

	// Method names a built-in method that has made its own checks. Like a single save, its
	// transaction is not checked for references or against policies.
	Method string
	// Expect is the content that the caller has read. Put and Commit fail with ErrConflict if a file has another.
	Expect map[string][]byte
}

// Result describes a commit.
type Result struct {
	Name  string
	Index uint64 // of the log; 0 if nothing has changed
}

// A Transaction is an open transaction.
type Transaction struct {
	Tree pvefs.Transaction // shows the tree with the changes, and can be edited like the tree

	expect map[string][]byte
	ended  bool
}

// Commit changes files in one transaction.
func Commit(ctx context.Context, tree pvefs.Tree, files map[string][]byte, o Options) (Result, error) {
	t, err := Open(tree, o)
	if err != nil {
		return Result{}, err
	}
	defer t.Discard()
	if err := cmp.Or(t.Put(files), context.Cause(ctx)); err != nil {
		return Result{}, err
	}
	return t.Commit()
}

// Open begins a transaction. The caller ends it with Commit or Discard.
func Open(tree pvefs.Tree, o Options) (*Transaction, error) {
	settings := map[string]string{txdir.Author: o.Author, txdir.Message: o.Message, txdir.Method: o.Method}
	if o.Confirm != 0 {
		settings[txdir.Timeout] = o.Confirm.String()
	}
	opened, err := tree.Begin(o.Name, settings)
	if err != nil {
		return nil, err
	}
	return &Transaction{Tree: opened, expect: o.Expect}, nil
}

// Changes returns the files that a commit would change.
func (t *Transaction) Changes() (map[string][]byte, error) {
	list, err := t.Tree.ReadFile(txdir.Changes)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for line := range strings.Lines(string(list)) {
		kind, path, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if files[path] = nil; kind == "D" {
			continue
		}
		if files[path], err = t.Tree.ReadFile(path); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// Check returns an ErrRefused if a commit would fail now.
func (t *Transaction) Check() error {
	reasons, err := t.Tree.ReadFile(txdir.Check)
	if err == nil && len(reasons) > 0 {
		err = &pvefs.TransactionError{Reasons: strings.TrimSpace(string(reasons)), Causes: []error{ErrRefused}}
	}
	return err
}

// Commit applies all changes or none. After an error the transaction is still open.
func (t *Transaction) Commit() (Result, error) {
	index, err := t.Tree.Commit()
	if err != nil {
		return Result{}, err
	}
	t.ended = true
	return Result{Name: t.Tree.Name(), Index: index}, nil
}

// Discard ends a transaction that was not committed. If that fails, the transaction expires later.
func (t *Transaction) Discard() {
	if !t.ended {
		t.ended = true
		t.Tree.Discard()
	}
}

// Confirm keeps a transaction that was committed with a confirmation time. The error is
// fs.ErrNotExist if none of that name is pending.
func Confirm(tree pvefs.Tree, name string) error { return endPending(tree, name, txdir.ConfirmEnding) }

// RollBack reverts a pending transaction at once.
func RollBack(tree pvefs.Tree, name string) error {
	return endPending(tree, name, txdir.RollbackEnding)
}

func endPending(tree pvefs.Tree, name, ending string) error {
	err := error(fs.ErrNotExist)
	if path := filepath.Join(txdir.Dir, name); txdir.IsName(name) {
		err = tree.Rename(path+txdir.PendingEnding, path+ending)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return &pvefs.TransactionError{Reasons: fmt.Sprintf("no transaction '%s' is waiting for confirmation", name), Causes: []error{err}}
	}
	return pvefs.Explain(err)
}
