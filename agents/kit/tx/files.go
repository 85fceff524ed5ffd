package tx

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Put writes and removes files in the transaction, and creates the directories that they need.
func (t *Transaction) Put(files map[string][]byte) error {
	expect := t.expect
	t.expect = nil
	if err := cmp.Or(checkPaths(files), checkPaths(expect), compare(t.Tree.Tree, expect)); err != nil {
		return err
	}
	// A file that is written back as it was read takes part in the check for conflicts.
	all := map[string][]byte{}
	maps.Copy(all, expect)
	maps.Copy(all, files)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		read, isExpected := expect[path]
		err := put(t.Tree.Path(path), all[path], isExpected && read == nil)
		switch {
		case errors.Is(err, fs.ErrExist), errors.Is(err, fs.ErrNotExist) && read != nil:
			return fmt.Errorf("%s: %w", path, ErrConflict)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return t.Tree.Explain(err)
		}
	}
	return nil
}

// put writes or removes one file. If isNew, it must not exist yet.
func put(name string, content []byte, isNew bool) error {
	if content == nil && !isNew {
		return os.Remove(name)
	}
	flags := os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	if isNew {
		flags |= os.O_EXCL
	}
	f, err := os.OpenFile(name, flags, 0o640)
	if errors.Is(err, fs.ErrNotExist) && content != nil {
		if err = os.MkdirAll(filepath.Dir(name), 0o755); err == nil {
			f, err = os.OpenFile(name, flags, 0o640)
		}
	}
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err == nil && content == nil {
		err = os.Remove(name)
	}
	return err
}

// checkPaths refuses paths outside the tree, and names that a commit would leave out.
func checkPaths(files map[string][]byte) error {
	for path := range files {
		dir, name := layout.Split(path)
		if !fs.ValidPath(path) || dir == "" && name[0] == '.' || layout.IsTemporary(name) {
			return &pvefs.TransactionError{Reasons: fmt.Sprintf("%q is not the path of a file in the tree", path), Causes: []error{ErrRefused}}
		}
	}
	return nil
}

// compare returns an ErrConflict for each file that has not the expected content.
func compare(dir pvefs.Tree, expect map[string][]byte) (conflicts error) {
	for _, path := range slices.Sorted(maps.Keys(expect)) {
		now, err := dir.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if want := expect[path]; (err == nil) != (want != nil) || !bytes.Equal(now, want) {
			conflicts = errors.Join(conflicts, fmt.Errorf("%s: %w", path, ErrConflict))
		}
	}
	return conflicts
}
