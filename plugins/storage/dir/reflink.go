package dir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage"
)

// A raw image has no room for states. Where the file system lets files share their blocks, a
// state is another file: a copy that takes no time, and room only for what changes.

// sharing are the file systems on which files can share their blocks.
var sharing = []int64{unix.BTRFS_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BCACHEFS_SUPER_MAGIC}

func shares(c *storage.Config) bool {
	var at unix.Statfs_t
	if err := unix.Statfs(c.Path(), &at); err != nil {
		return false
	}
	for _, magic := range sharing {
		if int64(at.Type) == magic {
			return true
		}
	}
	return false
}

// shared reports whether the states of a volume are copies that share its blocks.
func shared(c *storage.Config, v storage.Volume) bool {
	return v.Content == storage.Images && v.Format == "raw" && shares(c)
}

// share makes a file a copy of another in one step, in the place of what is there.
func share(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	fresh := filepath.Join(filepath.Dir(to), "."+filepath.Base(to)+".new")
	defer os.Remove(fresh) // which is gone if all went well
	target, err := os.OpenFile(fresh, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	err = unix.IoctlFileClone(int(target.Fd()), int(source.Fd()))
	if err != nil {
		err = fmt.Errorf("copy %s by reflink: %w", from, err)
	}
	if err := errors.Join(err, target.Sync(), target.Close()); err != nil {
		return err
	}
	return os.Rename(fresh, to)
}

// keep makes a state of a raw image.
func (p Plugin) keep(c *storage.Config, v storage.Volume, name string) error {
	current, state, err := p.states(c, v, name)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(state); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("snapshot '%s' of '%s' already exists", name, v.Name)
	}
	return share(current, state)
}

// drop forgets a state of a raw image.
func (p Plugin) drop(c *storage.Config, v storage.Volume, name string) error {
	_, state, err := p.states(c, v, name)
	if err == nil {
		err = os.Remove(state)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("snapshot not found: '%s' of '%s'", name, v.Name)
	}
	return err
}

// revert returns a raw image to a state, which stays.
func (p Plugin) revert(c *storage.Config, v storage.Volume, name string) error {
	current, state, err := p.states(c, v, name)
	if err != nil {
		return err
	}
	return share(state, current)
}
