package treesync

import (
	"bytes"
	"fmt"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/refs"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/trash"
	"etcpve/cfs/layout"
)

// A source knows a guest only by its VMID, which may have been given to another guest since the file was written.

// baseOf returns the base's file of a guest, which is empty if there is none or only its path is known.
func (c *comparison) baseOf(g layout.Guest) []byte {
	if was, isKnown := c.guestsOfBase[g.VMID]; isKnown && was.Kind == g.Kind {
		return c.base[was.Path()]
	}
	return nil
}

// whyNotUpdated says why the source's file of a guest must not be applied, or returns "".
func (c *comparison) whyNotUpdated(g layout.Guest) (string, error) {
	source, base := parseGuest(g, c.source[g.Path()]), c.baseOf(g)
	at, exists := c.inTree[g.VMID]
	if !exists {
		if isEdit := len(base) > 0 && trash.OtherGuestSigns(parseGuest(g, base), source) == 0; !isEdit {
			return "", nil
		}
		if returning, err := c.createGuest(g); err != nil || returning.isFromTrash {
			return "", err
		}
		return "the guest was destroyed or renumbered in the cluster; remove its file, or give it another name to create a new guest", nil
	}
	isNew := len(base) == 0 && hasContent(c.base) // checkSameGuest refuses that
	if at.Kind != g.Kind || isNew {
		return "", nil
	}
	current, err := c.current(at.Path())
	live := parseGuest(g, current)
	isBaseLive := len(base) > 0 && !trash.AreOtherGuests(parseGuest(g, base), live)
	switch {
	case err != nil || !trash.AreOtherGuests(source, live):
		return "", err
	case !isBaseLive:
		return fmt.Sprintf("VMID %d belongs to another guest now; replace the file with the one that 'etcpve export' writes", g.VMID), nil
	case asksForDisks(source):
		return "the file now describes another guest, which would get the disks of the present one; remove the file in one commit, and add it in the next", nil
	}
	return "", nil
}

func asksForDisks(c *guest.Config) bool {
	return slices.ContainsFunc(guest.Volumes(c.Kind, c.Main), func(v guest.Volume) bool {
		_, _, isRequest := guest.NewVolume(v.Volume)
		return isRequest
	})
}

// whyNotRemoved says why a guest must stay although its file has left the source, or returns "".
func (c *comparison) whyNotRemoved(g layout.Guest, current []byte) string {
	if trash.OtherGuestSigns(parseGuest(g, c.baseOf(g)), parseGuest(g, current)) == 0 {
		return ""
	}
	return fmt.Sprintf("the guest with VMID %d has another name or identity than the removed file, so it stays; destroy it by hand if it is the same", g.VMID)
}

// checkRenumbering refuses a file that the source has moved to another VMID if it asks for new disks:
// the guest would go to the trash, and an empty one would take its place.
func (c *comparison) checkRenumbering(g layout.Guest) error {
	content := c.source[g.Path()]
	if !asksForDisks(parseGuest(g, content)) || c.baseOf(g) != nil {
		return nil
	}
	for vmid, was := range c.guestsOfBase {
		hasLeftSource := c.inSource[vmid].VMID == 0 && c.inTree[vmid].VMID != 0
		if hasLeftSource && was.Kind == g.Kind && bytes.Equal(c.base[was.Path()], content) {
			return &refs.RefusedError{Problems: []text.Error{{Message: fmt.Sprintf(
				"this is the file of guest %d, whose disks would not follow it; first run '%s renumber %d %d'", vmid, map[layout.Kind]string{layout.QEMU: "qm", layout.LXC: "pct"}[g.Kind], vmid, g.VMID)}}}
		}
	}
	return nil
}
