package migrate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/move"
)

// checkSharedFiles refuses a VM that runs on another file than the one to which a volume's name leads now, as
// after its storage got a new path. The other node would open that one, which lacks what the guest has written.
func (l live) checkSharedFiles(p *move.Plan) error {
	open, err := openFiles(l.pid)
	if errors.Is(err, os.ErrPermission) { // an agent in a container may not be allowed to look
		return nil
	} else if err != nil {
		return fmt.Errorf("list the files that the VM has open: %w", err)
	}
	for _, v := range l.effect.Volumes() {
		isCopied := slices.ContainsFunc(p.Cargo, func(c move.Cargo) bool { return c.Volume == v.Volume })
		if isCopied || l.effect.IsIdle(v.Key) || v.IsCDROM() || v.Bus == "tpmstate" {
			continue
		}
		b, err := l.catalog.Blockdev(v.Volume, "")
		if err != nil || b.Path == "" || b.Device() {
			continue // no file; the other node reports a volume that it cannot open
		}
		if id, err := identify(b.Path); err == nil && !open[id] {
			return fmt.Errorf("can't live migrate '%s' (%s): the VM runs on another file than %s, which may lack its latest data; "+
				"give the storage its former path, or stop the VM and copy the disk again", v.Volume, v.Key, b.Path)
		}
	}
	return nil
}

// A fileID tells a file from all others of the node.
type fileID struct{ device, inode uint64 }

// identify does not ask the server of a network file system for fresh attributes.
func identify(path string) (fileID, error) {
	var s unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_INO, &s)
	return fileID{unix.Mkdev(s.Dev_major, s.Dev_minor), s.Ino}, err
}

// openFiles returns the files that a process has open.
func openFiles(pid int) (map[fileID]bool, error) {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	open := map[fileID]bool{}
	for _, e := range entries {
		switch id, err := identify(filepath.Join(dir, e.Name())); {
		case err == nil:
			open[id] = true
		case errors.Is(err, os.ErrPermission):
			return nil, err
		}
	}
	return open, nil
}
