// Package storageid reads and writes the record of the identities by which nodes recognize datastores
// and shared directories. Without them, an unmounted share would look like an empty storage.
package storageid

import (
	"encoding/json"
	"fmt"
	"path/filepath"
)

// File is the record, relative to the tree.
const File = "priv/datastores"

const format = 1

// A Record has an entry for the path of each datastore, and for each MarkerPath. Several storages may share one.
type Record struct {
	Format int              `json:"format"`
	Paths  map[string]Entry `json:"paths"`
}

// An Entry is what the cluster knows of one path. That of a marker has only its identity.
type Entry struct {
	Identities []string `json:"identities,omitempty"` // that are accepted; a datastore without one gets the first
	Hosts      []string `json:"hosts,omitempty"`      // that expect a datastore, and so create none
	MountedOn  []string `json:"mounted-on,omitempty"` // the hosts that have seen it outside their root file system
}

// HasMarker reports whether a storage is a directory that the operator has to mount on each node.
func HasMarker(storageType string, isShared bool) bool {
	return isShared && (storageType == "dir" || storageType == "btrfs")
}

// MarkerPath returns the file with the identity of a shared directory.
func MarkerPath(dir string) string { return filepath.Join(dir, ".shared-storage") }

// Parse reads the content of File, which may be empty.
func Parse(text []byte) (r Record, err error) {
	if len(text) > 0 {
		err = json.Unmarshal(text, &r)
	}
	switch {
	case r.Format > format:
		return r, fmt.Errorf("%s: format %d is that of a newer release; upgrade this node", File, r.Format)
	case err != nil:
		return r, fmt.Errorf("%s is damaged; restore it from the history: %w", File, err)
	case r.Paths == nil:
		r.Paths = map[string]Entry{}
	}
	r.Format = format
	return r, nil
}

// Text returns the content of File.
func (r Record) Text() ([]byte, error) {
	text, err := json.MarshalIndent(r, "", "\t")
	return append(text, '\n'), err
}
