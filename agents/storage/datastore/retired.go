package datastore

import (
	"io/fs"
	"path/filepath"

	"etcpve/agents/storage/datastore/blob"
	"etcpve/cfs/layout/pvefs"
)

// Keys are encryption keys by their fingerprints.
type Keys map[string]*blob.Key

// RetiredKeys returns the keys that a storage had before its present one. It leaves out files that
// cannot be read: a backup that needs such a key names its fingerprint.
func RetiredKeys(tree pvefs.Tree, storage string) Keys {
	keys := Keys{}
	names, _ := fs.Glob(tree, "priv/storage/"+storage+".enc.*") // an ID has no special characters
	for _, name := range names {
		text, _ := tree.ReadFile(name)
		// The pattern also matches the keys of a storage that is called ID.enc.
		if key, err := blob.ParseKey(text); err == nil && filepath.Base(name) == storage+".enc."+key.ShortFingerprint() {
			keys[key.Fingerprint()] = key
		}
	}
	return keys
}
