package treesync

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
)

// followMemberships rewrites the permissions, jobs and other memberships in the source and its base, so that they
// mean the guests that the source describes: they follow a guest to its new VMID, and leave another guest with the old one alone.
func (c *comparison) followMemberships() error {
	files := slices.DeleteFunc(attachment.SharedFiles(), func(path string) bool { return bytes.Equal(c.source[path], c.base[path]) })
	if len(files) == 0 || len(c.identities.Guests) == 0 {
		return nil
	}
	c.source, c.base = maps.Clone(c.source), maps.Clone(c.base)
	bin := trash.Bin{View: c.tree}
	var ofBase, ofSource []trash.Renumbering
	for _, vmid := range slices.Sorted(maps.Keys(c.identities.Guests)) {
		known := c.identities.Guests[vmid]
		if known.Removed != "" || c.inTree[vmid].VMID != 0 && bin.GuestID(vmid) == known.ID {
			continue
		}
		move, isRenumbered := bin.Renumbering(vmid, known.ID)
		if !isRenumbered {
			if err := c.ignoreMemberships(files, vmid); err != nil {
				return err
			}
			continue
		}
		ofBase = append(ofBase, move)
		g, isInSource := c.inSource[vmid]
		if hasOtherGuest := isInSource && c.identityOfMissing(g) == ""; !hasOtherGuest {
			ofSource = append(ofSource, move)
		}
	}
	for _, path := range files {
		if c.base[path] != nil {
			c.base[path] = renumberMemberships(path, c.base[path], ofBase)
		}
		if c.source[path] != nil {
			c.source[path] = renumberMemberships(path, c.source[path], ofSource)
		}
	}
	return nil
}

// firstSpareVMID begins the numbers that stand for guests in the middle of renumberMemberships.
const firstSpareVMID = 999_900_000

// renumberMemberships applies renumberings to a shared file all at once, because one guest may have got the VMID of another.
func renumberMemberships(path string, content []byte, moves []trash.Renumbering) []byte {
	for i, move := range moves {
		move.To.VMID = firstSpareVMID + uint32(i)
		content = move.Content(path, content)
	}
	for i, move := range moves {
		move.From = firstSpareVMID + uint32(i)
		content = move.Content(path, withoutRepetitions(path, content, move))
	}
	return content
}

// withoutRepetitions removes a guest's old VMID where a file has its new one too: in the same list, or as a section of the same kind.
func withoutRepetitions(path string, content []byte, move trash.Renumbering) []byte {
	known := format.Scan(path, string(content)).ReferencesTo(format.GuestObject(move.To.VMID))
	rest, _ := format.WithoutMatching(path, string(content), func(r format.Reference) bool {
		return r.To == format.GuestObject(move.From) && slices.ContainsFunc(known, func(other format.Reference) bool {
			isSameSection := other.Owner != r.Owner && other.Owner == strings.Replace(r.Owner, r.To.ID, other.To.ID, 1)
			return other.Line == r.Line || isSameSection && path != user.File
		})
	})
	return append([]byte{}, rest...)
}

// ignoreMemberships takes those of a VMID out of the comparison if the source's guest no longer has it.
func (c *comparison) ignoreMemberships(files []string, vmid uint32) error {
	at, isTaken := c.inTree[vmid]
	reason, err := c.whyNotRemoved(at.Path())
	if g, isInSource := c.inSource[vmid]; isInSource {
		reason, err = c.whyNotUpdated(g)
	}
	if err != nil || reason == "" {
		return err
	}
	for _, path := range files {
		current, err := c.current(path)
		if err != nil {
			return err
		}
		base, source := string(c.base[path]), string(c.source[path])
		without := func(content string) []byte {
			if isTaken && c.base != nil { // the other guest's own are not the source's to remove
				return append([]byte{}, attachment.Without(path, content, vmid)...)
			}
			return append([]byte{}, trash.WithoutNewMemberships(path, string(current), content, vmid)...)
		}
		if c.base == nil {
			base = string(current)
		}
		isGiven := trash.WithoutNewMemberships(path, base, source, vmid) != source
		isTakenAway := isTaken && c.base != nil && trash.WithoutNewMemberships(path, source, base, vmid) != base
		if isGiven || isTakenAway {
			c.skip(path, fmt.Sprintf("the lines about VMID %d are left out, because the repository's guest no longer has it", vmid))
		}
		if c.source[path] != nil {
			c.source[path] = without(source)
		}
		if c.base[path] != nil {
			c.base[path] = without(base)
		}
	}
	return nil
}
