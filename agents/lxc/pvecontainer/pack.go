package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"etcpve/agents/lxc/hold"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/pxar"
)

// pack writes an archive of a directory to standard output, or the parts of one. The words are
// the limit of entries, for parts the directory of the last archive, and patterns to exclude.
func pack(ctx context.Context, what, name string, words []string) error {
	if len(words) == 0 || what == hold.Parts && len(words) == 1 {
		return fmt.Errorf("%s: too few arguments", what)
	}
	entries, err := strconv.Atoi(words[0])
	if err != nil {
		return err
	}
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	if what == hold.Packs {
		return pxar.Pack(ctx, dir, pxar.Options{MaxEntries: entries, Exclude: words[1:]}, os.Stdout)
	}
	last, o := words[1], pxar.Options{MaxEntries: entries, Exclude: words[2:]}
	meta, err := os.Open(filepath.Join(last, pxar.Meta))
	if errors.Is(err, fs.ErrNotExist) {
		return pxar.PackParts(ctx, dir, o, nil, os.Stdout)
	}
	if err != nil {
		return err
	}
	defer meta.Close()
	stored, err := os.Open(filepath.Join(last, pxar.Contents))
	if err != nil {
		return err
	}
	defer stored.Close()
	contents, err := index.Open(stored)
	if err != nil {
		return err
	}
	return pxar.PackParts(ctx, dir, o, pxar.NewBefore(meta, contents), os.Stdout)
}
