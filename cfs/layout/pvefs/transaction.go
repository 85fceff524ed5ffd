package pvefs

import (
	"cmp"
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

	"etcpve/cfs/layout/txdir"
)

// The causes of a transaction's failure that callers act on.
var (
	ErrConflict    = errors.New("changed by someone else in the meantime")
	ErrRefused     = errors.New("the change is refused")
	ErrUnsupported = errors.New("transactions are not available")
)

// A TransactionError has the file system's reasons as its text.
type TransactionError struct {
	Reasons string
	Causes  []error
}

// Error returns the reasons, one on each line.
func (e *TransactionError) Error() string { return e.Reasons }

// Unwrap returns the causes.
func (e *TransactionError) Unwrap() []error { return e.Causes }

// A Transaction shows the tree with changes that are not committed yet, and is edited like the tree.
// It never waits, because it does not return after a restart of pmxcfs.
type Transaction struct{ Tree }

// Begin opens a transaction with a name, or with a random one. The keys of settings are the files of package txdir.
func (t Tree) Begin(name string, settings map[string]string) (Transaction, error) {
	if name = cmp.Or(name, "tx-"+strings.ToLower(rand.Text()[:10])); !txdir.IsName(name) {
		return Transaction{}, fmt.Errorf("transaction name %q: expected at most %d letters, digits, hyphens and underscores", name, txdir.MaxName)
	}
	parent := txdir.Dir
	if settings[txdir.Method] != "" {
		parent = txdir.Methods
	}
	switch err := t.Mkdir(parent + "/" + name); {
	case errors.Is(err, fs.ErrNotExist): // t is a transaction itself, or is not mounted
		return Transaction{}, fmt.Errorf("%w: %s has no directory %s", ErrUnsupported, t.dir, parent)
	case errors.Is(err, syscall.ENOSPC):
		return Transaction{}, withReasons(t.Path(parent), err)
	case err != nil:
		return Transaction{}, fmt.Errorf("open a transaction: %w", err)
	}
	tx := Transaction{At(t.Path(parent, name))}
	for file, value := range settings {
		if value == "" {
			continue
		}
		if err := tx.Write(file, []byte(value)); err != nil {
			defer tx.Discard()
			return Transaction{}, tx.Explain(err)
		}
	}
	return tx, nil
}

// Name returns the name of the transaction.
func (tx Transaction) Name() string { return filepath.Base(tx.dir) }

// Commit applies all changes or none, and returns the index in the log, or 0 if nothing has changed.
func (tx Transaction) Commit() (index uint64, err error) {
	f, err := os.OpenFile(tx.Path(txdir.Commit), os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if _, err := f.WriteString("\n"); err != nil {
		return 0, tx.Explain(err)
	}
	answer, err := io.ReadAll(io.NewSectionReader(f, 0, 32))
	if err != nil {
		return 0, fmt.Errorf("transaction %s was committed, but its change number could not be read: %w", tx.dir, err)
	}
	return strconv.ParseUint(strings.TrimSpace(string(answer)), 10, 64)
}

// Discard ends a transaction without a commit. If that fails, the transaction expires later.
func (tx Transaction) Discard() { _ = syscall.Rmdir(tx.dir) }

// Explain replaces the text of an errno by the reasons that the transaction gives.
func (tx Transaction) Explain(err error) error { return withReasons(tx.dir, err) }

func withReasons(dir string, err error) error {
	reasons, _ := os.ReadFile(filepath.Join(dir, txdir.Errors)) // without it only the errno is known
	e := &TransactionError{cmp.Or(strings.TrimSpace(string(reasons)), err.Error()), []error{err}}
	switch {
	case errors.Is(err, syscall.EACCES):
		return Explain(err)
	case errors.Is(err, syscall.ESTALE), errors.Is(err, syscall.EAGAIN):
		e.Causes = append(e.Causes, ErrConflict)
	case errors.Is(err, syscall.EPERM), errors.Is(err, syscall.EINVAL):
		e.Causes = append(e.Causes, ErrRefused)
	}
	return e
}
