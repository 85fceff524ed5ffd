package treesync

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Identities is what the follower of a source remembers from one version to the next. A source
// knows guests only by VMID and users only by name, and the tree may have given either to another.
type Identities struct {
	Guests map[uint32]Identity `json:"guests,omitempty"`
	// Namesakes are the users whom the source and the tree have added as different people.
	Namesakes []string `json:"namesakes,omitempty"`
}

// An Identity is the guest that a file of the source describes.
type Identity struct {
	ID      string `json:"id"`                // of the guest's record
	Removed string `json:"removed,omitempty"` // the SHA-256 of the file, once it has left the source
}

func digestOf(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

// of returns the ID of the guest that a file describes, or "". Of a removed file, only the same text counts.
func (ids Identities) of(vmid uint32, file []byte) string {
	if known := ids.Guests[vmid]; known.Removed == "" || known.Removed == digestOf(file) {
		return known.ID
	}
	return ""
}

func (ids Identities) clone() Identities {
	guests := map[uint32]Identity{}
	maps.Copy(guests, ids.Guests)
	return Identities{Guests: guests, Namesakes: ids.Namesakes}
}

// After returns the identities once the changes from a base to a source are committed. Those of
// new guests are left to Learn.
func (ids Identities) After(base, source Files, changes []Change) Identities {
	next, inSource, inBase := ids.clone(), GuestsOf(source), GuestsOf(base)
	for vmid, known := range ids.Guests {
		_, isInSource := inSource[vmid]
		switch {
		case isInSource && known.Removed == "":
		case isInSource && known.Removed == digestOf(source[inSource[vmid].Path()]):
			next.Guests[vmid] = Identity{ID: known.ID}
		case isInSource:
			delete(next.Guests, vmid)
		case known.Removed == "":
			next.Guests[vmid] = Identity{ID: known.ID, Removed: digestOf(base[inBase[vmid].Path()])}
		}
	}
	if !bytes.Equal(base[user.File], source[user.File]) {
		next.Namesakes = nil
	}
	for _, c := range changes {
		if g, isGuest := layout.GuestOf(c.Path); isGuest && c.Old == nil {
			delete(next.Guests, g.VMID)
		}
		if c.Path == user.File {
			next.Namesakes = c.namesakes
		}
	}
	return next
}

// Learn returns the identities with those of the guests that the applied version of a source describes.
// identify gives a guest an ID unless it has one, and returns it.
func (ids Identities) Learn(tree fs.FS, applied Files, identify func(vmid uint32) (string, error)) (Identities, error) {
	c, err := newComparison(view.New(tree), applied, nil)
	if err != nil {
		return ids, err
	}
	next := ids.clone()
	c.identities = ids
	for vmid, g := range c.inSource {
		at := c.inTree[vmid]
		record, err := inventory.Read(c.tree, vmid)
		if err != nil {
			return ids, err
		}
		if isKnown := record.ID() != "" && record.ID() == ids.Guests[vmid].ID; isKnown || at.VMID == 0 || at.Kind != g.Kind {
			continue
		}
		isFollowed, err := c.isFollowed(at, applied[g.Path()], trash.Undecided)
		if isFollowed {
			var id string
			id, err = identify(vmid)
			next.Guests[vmid] = Identity{ID: id}
		}
		if err != nil {
			return ids, err
		}
	}
	maps.DeleteFunc(next.Guests, func(vmid uint32, known Identity) bool {
		if known.Removed == "" {
			return false
		}
		entries, err := trash.Bin{View: c.tree}.Entries(vmid)
		return err == nil && len(entries) == 0 // no revert can bring it back
	})
	return next, nil
}
