// Package view reads a configuration tree: the mount, a test's fstest.MapFS, or any other fs.FS.
//
// A View has typed readers for the common files, can show a tree with some files
// replaced or removed, and can record which paths were read. It never writes.
// Paths are relative to the root of the tree, which is "", and do not go through
// the links local, qemu-server and lxc.
package view

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A View is a read-only tree. It is safe for concurrent use. Every call reads the
// file system again; parsing is repeated only when the content has changed.
type View struct {
	files   fs.FS
	overlay map[string][]byte // nil content: the file is removed
	parsed  *cache
	reads   *Reads  // nil if nothing is recorded
	only    *uint32 // the one VMID that Guests returns; nil for all
}

// New returns a view of a file system.
func New(files fs.FS) *View { return &View{files: files, parsed: &cache{}} }

// Of returns a view of the cluster file system. It costs nothing, because all such views of a process share what is parsed.
func Of(tree pvefs.Tree) *View { return &View{files: tree, parsed: &shared} }

// With returns the same tree with some files replaced, added or, where the content is
// nil, removed. An empty file is []byte{}.
func (v *View) With(files map[string][]byte) *View {
	changed := *v
	changed.overlay = make(map[string][]byte, len(v.overlay)+len(files))
	maps.Copy(changed.overlay, v.overlay)
	maps.Copy(changed.overlay, files)
	return &changed
}

// Replaced returns the sorted paths that With has replaced, added or removed.
func (v *View) Replaced() []string { return slices.Sorted(maps.Keys(v.overlay)) }

// Read returns the content of a file, which the caller must not change. The error
// for a missing file is fs.ErrNotExist.
func (v *View) Read(path string) ([]byte, error) {
	v.reads.addFile(path)
	content, replaced := v.overlay[path]
	if !replaced {
		return fs.ReadFile(v.files, path)
	}
	if content == nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	return content, nil
}

// Text returns the content of a file, and "" for a missing one.
func (v *View) Text(path string) (string, error) {
	content, err := v.readString(path)
	if isMissing(err) {
		return "", nil
	}
	return content, err
}

// readString is Read without a copy of what the tree has cached.
func (v *View) readString(path string) (string, error) {
	tree, isTree := v.files.(pvefs.Tree)
	if _, replaced := v.overlay[path]; isTree && !replaced {
		v.reads.addFile(path)
		return tree.ReadString(path)
	}
	content, err := v.Read(path)
	return string(content), err
}

// Exists reports whether there is a file or directory at path.
func (v *View) Exists(path string) (bool, error) {
	v.reads.addFile(path)
	if content, replaced := v.overlay[path]; replaced {
		return content != nil, nil
	}
	for added, content := range v.overlay {
		if content != nil && strings.HasPrefix(added, path+"/") {
			return true, nil
		}
	}
	_, err := fs.Stat(v.files, cmp.Or(path, "."))
	if isMissing(err) {
		return false, nil
	}
	return err == nil, err
}

// List returns the sorted names in a directory, without the temporary files of
// editors. A missing directory is empty.
func (v *View) List(dir string) ([]string, error) {
	v.reads.addDir(dir)
	entries, err := fs.ReadDir(v.files, cmp.Or(dir, "."))
	if err != nil && !isMissing(err) {
		return nil, err
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if _, replaced := v.overlay[layout.Join(dir, e.Name())]; !replaced && !layout.IsTemporary(e.Name()) {
			names = append(names, e.Name())
		}
	}
	for path, content := range v.overlay {
		if below, ok := strings.CutPrefix(path, layout.Join(dir, "")); ok && content != nil {
			name, _, _ := strings.Cut(below, "/")
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}
