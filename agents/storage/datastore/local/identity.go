package local

import (
	"errors"
	"os"
	"path/filepath"

	"etcpve/agents/storage"
)

// identityFile has one line that tells a datastore from others that appear at the same path.
const identityFile = ".identity"

// ErrNoDatastore says that a directory is missing or holds no datastore.
var ErrNoDatastore = errors.New("not a backup datastore")

// Identity returns that of the datastore in a directory. It is "" for one that an earlier release
// or Proxmox Backup Server has created.
func Identity(dir string) (string, error) {
	if _, err := Open(dir, ""); err != nil {
		return "", err
	}
	return storage.IdentityInFile(filepath.Join(dir, identityFile))
}

// SetIdentity gives the datastore in a directory its identity.
func SetIdentity(dir, id string) error {
	return write(filepath.Join(dir, identityFile), []byte(id+"\n"), (*os.File).Sync)
}
