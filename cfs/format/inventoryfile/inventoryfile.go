// Package inventoryfile locates the record of a guest's identity, volumes and addresses, and chooses
// the version of it that counts. The agents write the record, and the trash reads it too.
package inventoryfile

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"etcpve/cfs/format/members"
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

// Format is the number of the record's format. Format 1 has no number and no identity of the guest.
const Format = 2

// IDKey is the key of the guest's identity in the record's object "identity". It stands beside the
// MAC addresses because a release that knows only format 1 keeps that object when it rewrites the record.
const IDKey = "guest"

// NewID returns an identity for a guest. Unlike a VMID, it is never used again.
func NewID() string { return rand.Text() }

// ID returns the identity in a record, or "" if it has none yet.
func ID(record []byte) string {
	var r struct{ Identity map[string]string }
	if json.Unmarshal(record, &r) != nil {
		return ""
	}
	return r.Identity[IDKey]
}

// ProxmoxLayout is the record's "pci-layout" for a guest with the virtual hardware of Proxmox VE. Older releases
// neither write nor keep that field, and only VMs heed it.
const ProxmoxLayout = "proxmox"

// NewLayout returns the PCI layout that a new guest gets with its ID, given the result of reading the members. Beside
// a node with an older release, the guest may come to run there, so it gets none, like that release's own guests.
func NewLayout(m members.Members, err error) (string, error) {
	isPlainDirectory := errors.Is(err, fs.ErrNotExist)
	if isPlainDirectory || err == nil && m.AllAnnounce(members.ProtocolPVE93) {
		return ProxmoxLayout, nil
	}
	return "", err
}

// PCILayout returns the layout in a record, or "" if it has none.
func PCILayout(record []byte) string {
	var r struct {
		Layout string `json:"pci-layout"`
	}
	if json.Unmarshal(record, &r) != nil {
		return ""
	}
	return r.Layout
}

// Created returns the record's time of the guest's creation, in seconds since 1970, or 0 if it has none.
func Created(record []byte) int64 {
	var r struct{ Created int64 }
	if json.Unmarshal(record, &r) != nil {
		return 0
	}
	return r.Created
}
