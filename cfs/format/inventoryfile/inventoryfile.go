// Package inventoryfile locates the record of a guest's volumes and addresses, and chooses the
// version of it that counts. The agents write the record, and the trash reads it too.
package inventoryfile

import (
	"encoding/json"
	"fmt"
)

// Dir holds the records, relative to the tree.
const Dir = "priv/inventory"

// Path returns the file of a guest's record, relative to the tree.
func Path(vmid uint32) string { return fmt.Sprintf("%s/%d", Dir, vmid) }

// LookBack is how many of the file's last versions in the history are passed to Newest.
const LookBack = 3

// Newest returns the version with the highest serial, because an older copy of the tree may have
// replaced or deleted the file. It prefers the current one.
func Newest(current []byte, earlier [][]byte) []byte {
	for _, version := range earlier {
		if Serial(version) > Serial(current) {
			current = version
		}
	}
	return current
}

// Serial returns the number that rises with each change of a record, or 0 if the record is missing or damaged.
func Serial(record []byte) uint64 {
	var r struct{ Serial uint64 }
	if json.Unmarshal(record, &r) != nil {
		return 0
	}
	return r.Serial
}
