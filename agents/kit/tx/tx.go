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
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
	"etcpve/cfs/layout/txdir"
)

// The causes of a failure that callers act on. The error's text has the reasons.
var (
	ErrConflict = txdir.ErrConflict
	ErrRefused  = txdir.ErrRefused
)

// Options describe a transaction. All may be left out.
type Options struct {
	Name    string        // default: a random one
	Author  string        // one word; default: the user of draft.For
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
	Dir string // shows the tree with the changes, and can be edited like the tree

	expect map[string][]byte
	ended  bool
}

// Commit changes files in one transaction.
func Commit(ctx context.Context, tree string, files map[string][]byte, o Options) (Result, error) {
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
func Open(tree string, o Options) (*Transaction, error) {
	settings := map[string]string{txdir.Author: o.Author, txdir.Message: o.Message, txdir.Method: o.Method}
	if o.Confirm != 0 {
		settings[txdir.Timeout] = o.Confirm.String()
	}
	dir, err := txdir.Begin(tree, o.Name, settings)
	if err != nil {
		return nil, err
	}
	return &Transaction{Dir: dir, expect: o.Expect}, nil
}

// Changes returns the files that a commit would change.
func (t *Transaction) Changes() (map[string][]byte, error) {
	list, err := os.ReadFile(filepath.Join(t.Dir, txdir.Changes))
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for line := range strings.Lines(string(list)) {
		kind, path, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if files[path] = nil; kind == "D" {
			continue
		}
		if files[path], err = os.ReadFile(filepath.Join(t.Dir, path)); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// Check returns an ErrRefused if a commit would fail now.
func (t *Transaction) Check() error {
	reasons, err := os.ReadFile(filepath.Join(t.Dir, txdir.Check))
	if err == nil && len(reasons) > 0 {
		err = &txdir.Error{Reasons: strings.TrimSpace(string(reasons)), Causes: []error{ErrRefused}}
	}
	return err
}

// Commit applies all changes or none. After an error the transaction is still open.
func (t *Transaction) Commit() (Result, error) {
	index, err := txdir.Apply(t.Dir)
	if err != nil {
		return Result{}, err
	}
	t.ended = true
	return Result{Name: filepath.Base(t.Dir), Index: index}, nil
}

// Discard ends a transaction that was not committed. If that fails, the transaction expires later.
func (t *Transaction) Discard() {
	if !t.ended {
		t.ended = true
		txdir.Discard(t.Dir)
	}
}

// Confirm keeps a transaction that was committed with a confirmation time. The error is
// fs.ErrNotExist if none of that name is pending.
func Confirm(tree, name string) error { return endPending(tree, name, txdir.ConfirmEnding) }

// RollBack reverts a pending transaction at once.
func RollBack(tree, name string) error { return endPending(tree, name, txdir.RollbackEnding) }

func endPending(tree, name, ending string) error {
	err := error(fs.ErrNotExist)
	if path := filepath.Join(tree, txdir.Dir, name); txdir.IsName(name) {
		err = treefile.Rename(path+txdir.PendingEnding, path+ending)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return &txdir.Error{Reasons: fmt.Sprintf("no transaction '%s' is waiting for confirmation", name), Causes: []error{err}}
	}
	return draft.Explain(err)
}
