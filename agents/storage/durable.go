package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// sync returns when the file of a volume and its name, or their absence, would outlast a power cut.
// Every change of a volume ends with it: the guest's configuration is saved next, and that is on
// the disk at once. Storages without a file system commit their changes themselves.
func (at Located) sync() error {
	if at.Config.Path() == "" {
		return nil
	}
	path, err := at.Plugin.Path(at.Config, at.Volume, "")
	if err != nil || !filepath.IsAbs(path) {
		return nil // it has no file
	}
	const levels = 3 // the file, its guest's directory, and the directory of all guests
	for range levels {
		if err := syncPath(path); err != nil {
			return fmt.Errorf("volume '%s': %w", at.ID, err)
		}
		path = filepath.Dir(path)
	}
	return nil
}

// syncMade is sync for the volume that a change has returned.
func (c Catalog) syncMade(made ID) error {
	at, err := c.Locate(made.String())
	if err != nil {
		return err
	}
	return at.sync()
}

func syncPath(path string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) { // removed, or hidden by its server
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) { // not every file system syncs directories
		return err
	}
	return nil
}
