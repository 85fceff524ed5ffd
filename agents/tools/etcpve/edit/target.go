package edit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A target is the file that is edited.
type target struct {
	tree    pvefs.Tree
	path    string
	guestID string // of the guest whose file it is; "" if there is none, or it has none yet
}

// findTarget resolves a VMID or a path. A relative path starts at the tree, or at the working directory if that is inside it.
func findTarget(tree pvefs.Tree, name string) (target, error) {
	t := target{tree: tree}
	root, err := filepath.EvalSymlinks(tree.Dir())
	if err != nil {
		return t, err
	}
	full := name
	if !filepath.IsAbs(name) {
		full = filepath.Join(root, name)
		if here, err := os.Getwd(); err == nil && pathIn(root, here) != "" {
			full = filepath.Join(here, name)
		}
	}
	dir := pathIn(root, filepath.Dir(full))
	t.path = filepath.Join(dir, filepath.Base(full))
	if vmid, isVMID := layout.ParseVMID(name); isVMID {
		g, exists, err := view.Of(tree).Locate(vmid)
		if err == nil && !exists {
			err = fmt.Errorf("guest %d does not exist; to create it, name a path such as qemu-server/%[1]d.conf", vmid)
		}
		if t.path = g.Path(); err != nil {
			return t, err
		}
	} else if dir == "" || strings.HasPrefix(t.path, ".") || layout.IsTemporary(filepath.Base(full)) {
		return t, fmt.Errorf("%s: expected a VMID, or a file in a directory of %s such as storage.cfg", name, tree.Dir())
	}
	if vmid, isVMID := layout.ParseVMID(strings.TrimSuffix(t.path, ".conf")); isVMID {
		return t, fmt.Errorf("%s is not in a directory of guests; give the VMID %d alone, or a path such as qemu-server/%[2]d.conf", name, vmid)
	}
	if g, isGuest := layout.GuestOf(t.path); isGuest {
		if other, exists, _ := view.Of(tree).Locate(g.VMID); exists && other != g { // else the save fails
			return t, fmt.Errorf("the file of guest %d is %s", g.VMID, other.Path())
		}
		t.guestID = trash.Of(view.Of(tree)).GuestID(g.VMID)
	}
	return t, nil
}

// pathIn returns the path of an existing directory relative to root, or "" if it is not below that.
func pathIn(root, dir string) string {
	real, e1 := filepath.EvalSymlinks(dir)
	path, e2 := filepath.Rel(root, real)
	if e1 != nil || e2 != nil || !filepath.IsLocal(path) {
		return ""
	}
	return path
}

// key names the file among the unsaved texts. That of a guest outlasts a migration.
func (t target) key() string {
	if g, isGuest := layout.GuestOf(t.path); isGuest {
		return fmt.Sprint(g.Kind, "-", g.VMID)
	}
	return filepath.Base(t.path) + "-" + layout.Digest(t.path)[:8]
}

func (t target) read() (content string, exists bool, err error) {
	b, err := view.Of(t.tree).Read(t.path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return string(b), err == nil, err
}

// readAgain returns the present content of a file that had the content base. It follows a guest to another node.
func (t *target) readAgain(base string) (string, error) {
	if g, isGuest := layout.GuestOf(t.path); isGuest && base != "" {
		v := view.Of(t.tree)
		now, exists, err := v.Locate(g.VMID)
		if err != nil {
			return "", err
		}
		if exists && (now.Kind != g.Kind || t.guestID != "" && trash.Of(v).GuestID(g.VMID) != t.guestID) {
			return "", fmt.Errorf("nothing was saved: %w: another guest has the VMID %d now", ErrConflict, g.VMID)
		}
		if exists {
			t.path = now.Path()
		}
	}
	content, exists, err := t.read()
	if err == nil && !exists && base != "" {
		err = fmt.Errorf("nothing was saved: %w: %s was removed meanwhile", ErrConflict, t.path)
	}
	return content, err
}
