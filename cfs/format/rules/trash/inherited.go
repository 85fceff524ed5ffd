package trash

import "etcpve/cfs/format/inherited"

// inheritedLines is the syntax of the list of old defaults. The key of a membership is the kind of
// default, and its owner the part of the guest.
type inheritedLines struct{}

func (inheritedLines) find(text string, vmid uint32) (all []Membership) {
	entries, _ := inherited.Parse(text) // a list of a newer format stays as it is
	for _, e := range entries {
		if owner, part := e.Guest(); owner == vmid && part != "" {
			all = append(all, Membership{File: inherited.File, Key: string(e.Kind), Owner: part})
		}
	}
	return all
}

func (inheritedLines) remove(text string, vmid uint32, m Membership) string {
	return inherited.Without(text, func(e inherited.Entry) bool { return e == inheritedEntry(m, vmid) })
}

func (inheritedLines) add(text string, m Membership, _, now uint32) (string, error) {
	return inherited.With(text, inheritedEntry(m, now)), nil
}

func inheritedEntry(m Membership, vmid uint32) inherited.Entry {
	return inherited.Entry{Kind: inherited.Kind(m.Key), Object: inherited.OfGuest(vmid, m.Owner)}
}
