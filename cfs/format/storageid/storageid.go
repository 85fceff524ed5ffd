// Package storageid reads and writes the record of the identities by which nodes recognize datastores
// and shared directories. Without them, an unmounted share would look like an empty storage.
package storageid

import (
	"path/filepath"

	"etcpve/cfs/layout/pvefs"
)

// File is the record, relative to the tree.
const File = "priv/datastores"

// Record reads and edits File.
var Record = pvefs.Record[Paths]{Name: File, Format: 1, Remedy: "restore it from the history", Indent: "\t", Upgrade: func(p *Paths) {
	if p.Paths == nil {
		p.Paths = map[string]Entry{}
	}
}}

// Paths has an entry for the path of each datastore, and for each MarkerPath. Several storages may share one.
type Paths struct {
	Paths map[string]Entry `json:"paths"`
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
