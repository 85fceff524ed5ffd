package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/agents/lxc/hold"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/pxar"
)

// pack writes an archive of a directory to standard output, or the parts of one.
func pack(ctx context.Context, what, name string, words []string) error {
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	if what == hold.Packs {
		return pxar.Pack(ctx, dir, words, os.Stdout)
	}
	meta, err := os.Open(filepath.Join(words[0], pxar.Meta))
	if errors.Is(err, fs.ErrNotExist) {
		return pxar.PackParts(ctx, dir, words[1:], nil, os.Stdout)
	}
	if err != nil {
		return err
	}
	defer meta.Close()
	stored, err := os.Open(filepath.Join(words[0], pxar.Contents))
	if err != nil {
		return err
	}
	defer stored.Close()
	contents, err := index.Open(stored)
	if err != nil {
		return err
	}
	return pxar.PackParts(ctx, dir, words[1:], pxar.NewBefore(meta, contents), os.Stdout)
}
