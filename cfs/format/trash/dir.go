package trash

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/draft"
)

// Dir returns the trash of the tree in a directory, such as /etc/pve.
func Dir(ctx context.Context, tree string) Bin {
	return Bin{View: view.Dir(tree), Files: directory{ctx, tree}}
}

type directory struct {
	ctx  context.Context
	root string
}

// Edit saves a file over the content that change was given.
func (d directory) Edit(path string, change func(old []byte) ([]byte, error)) error {
	return draft.Edit(d.ctx, filepath.Join(d.root, path), 0o600, change)
}

// MakeDir makes a directory unless it exists.
func (d directory) MakeDir(path string) error {
	if _, err := os.Stat(filepath.Join(d.root, path)); err == nil {
		return nil
	}
	if err := os.Mkdir(filepath.Join(d.root, path), 0o700); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Remove removes a file or an empty directory, if there is one.
func (d directory) Remove(path string) error {
	return unlessMissing(os.Remove(filepath.Join(d.root, path)))
}
