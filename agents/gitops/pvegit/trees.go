package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing/fstest"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/treesync"
	"etcpve/cfs/layout"
)

// An invalidError says why a commit cannot be applied.
type invalidError string

func (e invalidError) Error() string { return string(e) }

func (c clone) read(hash string) (s gitcall.Snapshot, err error) {
	commit, err := object.GetCommit(c.objects, plumbing.NewHash(hash))
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		return gitcall.Snapshot{Missing: true}, nil
	} else if err != nil {
		return s, damaged(err)
	}
	r := treeReader{clone: c, files: fstest.MapFS{}}
	root, err := c.subtree(commit.TreeHash)
	if err == nil {
		err = r.add("", root)
	}
	if invalid, ok := errors.AsType[invalidError](err); ok {
		return gitcall.Snapshot{Invalid: invalid.Error()}, nil
	} else if err != nil {
		return s, damaged(err)
	}
	if s.Files, s.Ignored, err = treesync.Read(r.files); err != nil {
		return gitcall.Snapshot{Invalid: err.Error()}, nil
	}
	return s, nil
}

// entries lists a tree. The zero hash is an empty one.
func (c clone) entries(hash plumbing.Hash) ([]object.TreeEntry, error) {
	if hash.IsZero() {
		return nil, nil
	}
	o, err := c.objects.EncodedObject(plumbing.TreeObject, hash)
	if err != nil {
		return nil, err
	}
	tree, err := object.DecodeTree(c.objects, o)
	if err != nil {
		return nil, invalidError(fmt.Sprintf("tree %s: %v", hash, err))
	}
	return tree.Entries, nil
}

// subtree returns the directory that is followed.
func (c clone) subtree(hash plumbing.Hash) (plumbing.Hash, error) {
	for _, name := range strings.FieldsFunc(c.Path, func(r rune) bool { return r == '/' }) {
		entries, err := c.entries(hash)
		if err != nil {
			return hash, err
		}
		i := slices.IndexFunc(entries, func(e object.TreeEntry) bool { return e.Name == name && e.Mode == filemode.Dir })
		if i < 0 {
			return hash, invalidError(fmt.Sprintf("the commit has no directory '%s'", c.Path))
		}
		hash = entries[i].Hash
	}
	return hash, nil
}

// A treeReader collects the names in a commit, and the content of its configuration files alone.
type treeReader struct {
	clone
	files fstest.MapFS
	bytes int64
}

func (r *treeReader) add(dir string, hash plumbing.Hash) error {
	entries, err := r.entries(hash)
	for _, e := range entries {
		name, file := layout.Join(dir, e.Name), &fstest.MapFile{}
		if !layout.IsName(e.Name) {
			return invalidError(fmt.Sprintf("%q is not a valid file name", name))
		}
		if r.files[name] = file; len(r.files) > layout.MaxInodes {
			return invalidError(fmt.Sprintf("the commit has more than %d files", layout.MaxInodes))
		}
		switch {
		case e.Mode == filemode.Dir:
			if file.Mode = fs.ModeDir; treesync.MayHoldConfig(name) {
				err = r.add(name, e.Hash)
			}
		case e.Mode == filemode.Symlink, e.Mode == filemode.Submodule:
			file.Mode = fs.ModeSymlink // neither is followed
		case treesync.IsConfig(name):
			file.Data, err = r.content(name, e.Hash)
		}
		if err != nil {
			return err
		}
	}
	return err
}

func (r *treeReader) content(name string, hash plumbing.Hash) ([]byte, error) {
	blob, err := object.GetBlob(r.objects, hash)
	if err != nil {
		return nil, err
	}
	if r.bytes += blob.Size; blob.Size > layout.MaxFile || r.bytes > layout.MaxTotal {
		return nil, invalidError(fmt.Sprintf("%s: too large: the limits are %d MiB for a file and %d MiB for all", name, layout.MaxFile>>20, layout.MaxTotal>>20))
	}
	content, err := object.NewFile(name, filemode.Regular, blob).Contents()
	return []byte(content), err
}

// committer is the name under which the cluster creates commits.
const committer = "etcpve"

func (c clone) commit(parent string, edits []gitcall.Edit) (string, error) {
	last, err := object.GetCommit(c.objects, plumbing.NewHash(parent))
	if err != nil {
		return "", damaged(err)
	}
	hash, tree := last.Hash, last.TreeHash
	for _, e := range edits {
		files := map[string][]byte{}
		for name, content := range e.Files {
			files[path.Join(c.Path, name)] = content
		}
		if tree, _, err = c.editTree(tree, files); err != nil {
			return "", err
		}
		name, _, _ := strings.Cut(e.Author, "@")
		hash, err = c.store(&object.Commit{
			Author:    object.Signature{Name: name, Email: e.Author, When: time.Now()},
			Committer: object.Signature{Name: committer, Email: committer + "@localhost", When: time.Now()},
			Message:   e.Message, TreeHash: tree, ParentHashes: []plumbing.Hash{hash},
		})
		if err != nil {
			return "", err
		}
	}
	return hash.String(), nil
}

// editTree stores a tree in which some files are replaced or removed.
func (c clone) editTree(hash plumbing.Hash, files map[string][]byte) (edited plumbing.Hash, isEmpty bool, err error) {
	list, err := c.entries(hash)
	if err != nil {
		return hash, false, err
	}
	entries, below := map[string]object.TreeEntry{}, map[string]map[string][]byte{}
	for _, e := range list {
		entries[e.Name] = e
	}
	for name, content := range files {
		if dir, rest, isBelow := strings.Cut(name, "/"); isBelow {
			if below[dir] == nil {
				below[dir] = map[string][]byte{}
			}
			below[dir][rest] = content
		} else if content == nil {
			delete(entries, name)
		} else if blob, err := c.storeBlob(content); err != nil {
			return hash, false, err
		} else {
			entries[name] = object.TreeEntry{Name: name, Mode: cmp.Or(entries[name].Mode, filemode.Regular), Hash: blob}
		}
	}
	for dir, files := range below {
		sub, isEmpty, err := c.editTree(entries[dir].Hash, files)
		if err != nil {
			return hash, false, fmt.Errorf("%s: %w", dir, err)
		}
		if entries[dir] = (object.TreeEntry{Name: dir, Mode: filemode.Dir, Hash: sub}); isEmpty {
			delete(entries, dir)
		}
	}
	sorted := slices.SortedFunc(maps.Values(entries), func(a, b object.TreeEntry) int { return cmp.Compare(sortKey(a), sortKey(b)) })
	edited, err = c.store(&object.Tree{Entries: sorted})
	return edited, len(sorted) == 0, err
}

// sortKey gives the order that git requires of the entries of a tree.
func sortKey(e object.TreeEntry) string {
	if e.Mode == filemode.Dir {
		return e.Name + "/"
	}
	return e.Name
}

func (c clone) store(o object.Object) (plumbing.Hash, error) {
	encoded := &plumbing.MemoryObject{}
	if err := o.Encode(encoded); err != nil {
		return plumbing.ZeroHash, err
	}
	return c.objects.SetEncodedObject(encoded)
}

func (c clone) storeBlob(content []byte) (plumbing.Hash, error) {
	blob := &plumbing.MemoryObject{}
	blob.SetType(plumbing.BlobObject)
	if _, err := blob.Write(content); err != nil {
		return plumbing.ZeroHash, err
	}
	return c.objects.SetEncodedObject(blob)
}
