package storage

import (
	"context"
	"os"
	"strings"

	"etcpve/cfs/format/storageid"
	"etcpve/cfs/layout/pvefs"
)

// IdentityInFile returns the identity in a file, or "" if there is no such file.
func IdentityInFile(path string) (string, error) {
	text, err := os.ReadFile(path)
	return strings.TrimSpace(string(text)), pvefs.IgnoreMissing(err)
}

// RecordedIdentity returns the entry of a path in the cluster's record; see package storageid.
func RecordedIdentity(tree pvefs.Tree, path string) (storageid.Entry, error) {
	text, err := tree.ReadFile(storageid.File)
	if err != nil {
		return storageid.Entry{}, pvefs.IgnoreMissing(err)
	}
	r, err := storageid.Record.Parse(text)
	return r.Paths[path], err
}

// EditIdentity changes the entry of a path, and returns it. An empty entry is removed.
func EditIdentity(ctx context.Context, tree pvefs.Tree, path string, change func(*storageid.Entry)) (e storageid.Entry, err error) {
	err = storageid.Record.Edit(ctx, tree, func(r *storageid.Paths) error {
		e = r.Paths[path]
		change(&e)
		r.Paths[path] = e
		if len(e.Identities)+len(e.Hosts) == 0 {
			delete(r.Paths, path)
		}
		return nil
	})
	return e, err
}
