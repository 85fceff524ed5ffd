package layout

import (
	"errors"
	"io/fs"
)

// Walk is fs.WalkDir for a whole tree. It includes PowerDir, which the mount leaves out of the root's listing.
func Walk(tree fs.FS, visit fs.WalkDirFunc) error {
	isListed := false
	err := fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		isListed = isListed || path == PowerDir
		return visit(path, entry, err)
	})
	if err != nil {
		return err
	}
	if isListed {
		return nil
	}
	if _, err := fs.Stat(tree, PowerDir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fs.WalkDir(tree, PowerDir, visit)
}
