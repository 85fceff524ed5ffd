package image

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ErrDescriptor says that a file is a VMDK descriptor: a text that names the files with the data.
var ErrDescriptor = fmt.Errorf("%w: it is a VMDK descriptor, which root can import by its path if its extents and snapshots are in the same directory", ErrElsewhere)

// DescriptorFiles returns the extents and parents of a VMDK descriptor. All must be regular files in
// its directory, because a descriptor from elsewhere could name any file of the node.
func DescriptorFiles(path string) ([]Dependency, error) {
	var missing error
	all, err := follow(nil, path, "vmdk", func(_ string, _ Reference, d *Dependency) bool {
		if filepath.Dir(d.Path) != filepath.Dir(path) {
			return false
		}
		info, err := os.Lstat(d.Path)
		missing = err
		return err == nil && info.Mode().IsRegular()
	})
	switch {
	case missing != nil:
		return nil, fmt.Errorf("%s: a part of the disk is missing: %w", path, missing)
	case err != nil:
		return nil, fmt.Errorf("%s: %w; extents and snapshots must be regular files in the same directory", path, err)
	}
	return all, nil
}

// SnapshotAbove returns the descriptor of the newest VMware snapshot that stands on a VMDK file in
// the same directory, or "" if there is none. The file itself lacks every write since its snapshot.
func SnapshotAbove(path string) string {
	if filepath.Ext(path) != ".vmdk" {
		return ""
	}
	entries, _ := os.ReadDir(filepath.Dir(path)) // without them, there is no warning
	newest, depth := "", 0
	for _, e := range entries {
		if !isSnapshotName(e.Name()) {
			continue
		}
		snapshot := filepath.Join(filepath.Dir(path), e.Name())
		below, _ := DescriptorFiles(snapshot) // none if it cannot be imported
		if len(below) > depth && slices.ContainsFunc(below, func(d Dependency) bool { return d.Path == filepath.Clean(path) }) {
			newest, depth = snapshot, len(below)
		}
	}
	return newest
}

// isSnapshotName reports whether a name has the form DISK-000001.vmdk.
func isSnapshotName(name string) bool {
	stem, isVMDK := strings.CutSuffix(name, ".vmdk")
	disk := strings.TrimRight(stem, "0123456789")
	return isVMDK && len(stem)-len(disk) == 6 && strings.HasSuffix(disk, "-")
}
