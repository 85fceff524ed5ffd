package storage

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"etcpve/agents/kit/guests/inventory"
)

// A resolvedTarget is what a volume ID or a path resolves to on this node.
type resolvedTarget struct {
	Name      string // where the storage keeps it, whatever the storage is called; "" for a path
	Path      string // without symlinks; "" if there is no such file here
	Directory bool
	VMID      uint32 // the guest that it is named after
	Shared    bool   // other nodes reach the same data
	Base      bool
	Disk      bool // it is no ISO image, backup or the like
	Resolved  time.Time

	file [2]uint64
}

// Is reports whether two targets are the same data.
func (t resolvedTarget) Is(other resolvedTarget) bool {
	return t.Name != "" && t.Name == other.Name || t.Path != "" && (t.Path == other.Path || t.file == other.file)
}

// Contains reports whether the other target is a file or directory inside of this one.
func (t resolvedTarget) Contains(other resolvedTarget) bool {
	rest, hasPrefix := strings.CutPrefix(other.Path, t.Path)
	return t.Directory && t.Name != "" && hasPrefix && strings.HasPrefix(rest, "/")
}

// WithFile adds the file or device behind a path to a target.
func (t resolvedTarget) WithFile(find func() (string, error)) (resolvedTarget, error) {
	path, err := find()
	if err != nil || !filepath.IsAbs(path) {
		return t, err
	}
	if t.Path, err = filepath.EvalSymlinks(path); err != nil {
		return t, err
	}
	var info syscall.Stat_t
	if err := syscall.Stat(t.Path, &info); err != nil {
		return t, err
	}
	t.file, t.Directory = [2]uint64{info.Dev, info.Ino}, info.Mode&syscall.S_IFMT == syscall.S_IFDIR
	if info.Mode&syscall.S_IFMT == syscall.S_IFBLK {
		t.file = [2]uint64{info.Rdev, 0}
	} else if link, err := os.Lstat(path); t.Name == "" || err == nil && link.Mode()&os.ModeSymlink != 0 {
		t.VMID = cmp.Or(inventory.NamedAfter(t.Path), t.VMID) // a symlink does not make another guest's file one's own
	}
	return t, nil
}
