package storage

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"etcpve/cfs/format/storageid"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
)

// IdentityInFile returns the identity in a file, or "" if there is no such file.
func IdentityInFile(path string) (string, error) {
	text, err := os.ReadFile(path)
	return strings.TrimSpace(string(text)), draft.IgnoreMissing(err)
}

// RecordedIdentity returns the entry of a path in the cluster's record; see package storageid.
func RecordedIdentity(tree, path string) (storageid.Entry, error) {
	text, err := treefile.ReadFile(filepath.Join(tree, storageid.File))
	if err != nil {
		return storageid.Entry{}, draft.IgnoreMissing(err)
	}
	r, err := storageid.Parse(text)
	return r.Paths[path], err
}

// EditIdentity changes the entry of a path, and returns it. An empty entry is removed.
func EditIdentity(ctx context.Context, tree, path string, change func(*storageid.Entry)) (e storageid.Entry, err error) {
	file := filepath.Join(tree, storageid.File)
	if err := treefile.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return e, err
	}
	err = draft.Edit(ctx, file, 0o600, func(text []byte) ([]byte, error) {
		r, err := storageid.Parse(text)
		if err != nil {
			return nil, err
		}
		e = r.Paths[path]
		change(&e)
		r.Paths[path] = e
		if len(e.Identities)+len(e.Hosts) == 0 {
			delete(r.Paths, path)
		}
		return r.Text()
	})
	return e, err
}
