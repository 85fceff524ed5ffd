// Package tx changes several files of the tree in one commit, through the directory .tx of the mount.
//
// It never checks a user's rights: its callers do that first. Paths are relative to the root of the
// tree. In a map of files, nil content stands for a missing file and []byte{} for an empty one.
package tx

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/txdir"
)

// The causes of a failure that callers act on. The error's text has the reasons.
var (
	ErrConflict    = errors.New("changed by somebody else meanwhile")
	ErrRefused     = errors.New("the change is refused")
	ErrUnsupported = errors.New("transactions are not available")
)

// A failure has the file system's reasons as its text.
type failure struct {
	reasons string
	causes  []error
}

func (f *failure) Error() string   { return f.reasons }
func (f *failure) Unwrap() []error { return f.causes }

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
	// Fallback lets the function Commit save the files one by one where transactions are not available.
	Fallback bool
}

// Result describes a commit.
type Result struct {
	Name  string
	Index uint64 // of the log; 0 if nothing has changed, or after a fallback
}

// A Transaction is an open transaction.
type Transaction struct {
	Dir string // shows the tree with the changes, and can be edited like the tree

	name   string
	expect map[string][]byte
	ended  bool
}

// Commit changes files in one transaction.
func Commit(ctx context.Context, tree string, files map[string][]byte, o Options) (Result, error) {
	t, err := Open(tree, o)
	if errors.Is(err, ErrUnsupported) && o.Fallback && o.Confirm == 0 {
		return Result{}, draft.For(tree, o.Author, func() error { return saveSingly(ctx, tree, files, o.Expect) })
	}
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
	t := &Transaction{name: cmp.Or(o.Name, "tx-"+strings.ToLower(rand.Text()[:10])), expect: o.Expect}
	if !txdir.IsName(t.name) {
		return nil, fmt.Errorf("transaction name %q: expected at most %d letters, digits, hyphens and underscores", t.name, txdir.MaxName)
	}
	t.Dir = filepath.Join(tree, txdir.Dir, t.name)
	switch err := os.Mkdir(t.Dir, 0o755); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %s has no directory %s", ErrUnsupported, tree, txdir.Dir)
	case errors.Is(err, syscall.EOPNOTSUPP):
		return nil, fmt.Errorf("%w: %s", ErrUnsupported, cmp.Or(reasonsIn(filepath.Dir(t.Dir)), err.Error()))
	case err != nil:
		return nil, fmt.Errorf("open a transaction: %w", err)
	}
	settings := map[string]string{txdir.Author: o.Author, txdir.Message: o.Message, txdir.Method: o.Method}
	if o.Confirm != 0 {
		settings[txdir.Timeout] = o.Confirm.String()
	}
	for name, value := range settings {
		if value == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(t.Dir, name), []byte(value), 0o600); err != nil {
			err = t.explain(err)
			t.Discard()
			return nil, err
		}
	}
	return t, nil
}

// Diff returns the changes as a unified diff.
func (t *Transaction) Diff() (string, error) {
	diff, err := os.ReadFile(filepath.Join(t.Dir, txdir.Diff))
	return string(diff), err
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
		err = &failure{strings.TrimSpace(string(reasons)), []error{ErrRefused}}
	}
	return err
}

// Commit applies all changes or none. After an error the transaction is still open.
func (t *Transaction) Commit() (Result, error) {
	f, err := os.OpenFile(filepath.Join(t.Dir, txdir.Commit), os.O_RDWR, 0)
	if err != nil {
		return Result{}, err
	}
	defer f.Close()
	if _, err := f.WriteString("\n"); err != nil {
		return Result{}, t.explain(err)
	}
	t.ended = true
	answer, err := io.ReadAll(io.NewSectionReader(f, 0, 32))
	if err != nil {
		return Result{}, fmt.Errorf("transaction %s is committed, but its index is not known: %w", t.name, err)
	}
	index, err := strconv.ParseUint(strings.TrimSpace(string(answer)), 10, 64)
	return Result{Name: t.name, Index: index}, err
}

// Discard ends a transaction that was not committed. If that fails, the transaction expires later.
func (t *Transaction) Discard() {
	if !t.ended {
		t.ended = true
		_ = syscall.Rmdir(t.Dir)
	}
}

// explain replaces the text of an errno by the reasons in .errors.
func (t *Transaction) explain(err error) error {
	f := &failure{cmp.Or(reasonsIn(t.Dir), err.Error()), []error{err}}
	switch {
	case errors.Is(err, syscall.ESTALE), errors.Is(err, syscall.EAGAIN):
		f.causes = append(f.causes, ErrConflict)
	case errors.Is(err, syscall.EPERM), errors.Is(err, syscall.EINVAL):
		f.causes = append(f.causes, ErrRefused)
	case errors.Is(err, syscall.EOPNOTSUPP):
		f.causes = append(f.causes, ErrUnsupported)
	}
	return f
}

func reasonsIn(dir string) string {
	reasons, _ := os.ReadFile(filepath.Join(dir, txdir.Errors)) // without it only the errno is known
	return strings.TrimSpace(string(reasons))
}

// Confirm keeps a transaction that was committed with a confirmation time. The error is
// fs.ErrNotExist if none of that name is pending.
func Confirm(tree, name string) error { return endPending(tree, name, txdir.ConfirmEnding) }

// RollBack reverts a pending transaction at once.
func RollBack(tree, name string) error { return endPending(tree, name, txdir.RollbackEnding) }

func endPending(tree, name, ending string) error {
	err := error(fs.ErrNotExist)
	if path := filepath.Join(tree, txdir.Dir, name); txdir.IsName(name) {
		err = os.Rename(path+txdir.PendingEnding, path+ending)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return &failure{fmt.Sprintf("no transaction '%s' is waiting for confirmation", name), []error{err}}
	}
	return draft.Explain(err)
}
