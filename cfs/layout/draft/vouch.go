package draft

import (
	"errors"
	"os"
	"path/filepath"

	"etcpve/cfs/layout"
)

// Vouch lets the next saves of exactly this content on the local node add unknown parts and values,
// because they come from a backup or another guest and are no typos. Only root can. Outside of the
// cluster file system it does nothing.
func Vouch(tree string, content []byte) error {
	err := note(filepath.Join(tree, layout.VouchFile), layout.Digest(content))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
