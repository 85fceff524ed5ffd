package trash

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Dir returns the trash of the tree in a directory, such as /etc/pve.
func Dir(ctx context.Context, tree pvefs.Tree) Bin {
	b := Of(view.Of(tree))
	b.Files = directory{ctx, tree}
	return b
}

// Of returns the trash in a view of the mounted tree, for reading.
func Of(v *view.View) Bin {
	return Bin{View: v, History: func(path string, count int) [][]byte { return lastVersions(v, path, count) }}
}

type directory struct {
	ctx  context.Context
	root pvefs.Tree
}

// lastVersions reads .history, in which a version is named after its index in the log.
func lastVersions(v *view.View, path string, count int) (contents [][]byte) {
	dir := ".history/" + path
	names, _ := v.List(dir) // a copy of the tree has no history
	var indexes []uint64
	for _, name := range names {
		if index, err := strconv.ParseUint(name, 10, 64); err == nil {
			indexes = append(indexes, index)
		}
	}
	slices.Sort(indexes)
	for _, index := range indexes[max(0, len(indexes)-count):] {
		if content, err := v.Read(dir + "/" + strconv.FormatUint(index, 10)); err == nil { // else it has been trimmed
			contents = append(contents, content)
		}
	}
	return contents
}

// Edit saves a file over the content that change was given.
func (d directory) Edit(path string, change func(old []byte) ([]byte, error)) error {
	return d.root.Edit(d.ctx, path, change)
}

// MakeDir makes a directory unless it exists.
func (d directory) MakeDir(path string) error {
	if _, err := d.root.Stat(path); err == nil {
		return nil
	}
	if err := d.root.Mkdir(path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Remove removes a file or an empty directory, if there is one.
func (d directory) Remove(path string) error {
	return pvefs.IgnoreMissing(d.root.Remove(path))
}
