package treesync

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// baseOf returns the base's file of a guest, which is empty if there is none or only its path is known.
func (c *comparison) baseOf(g layout.Guest) []byte {
	if was, isKnown := c.guestsOfBase[g.VMID]; isKnown && was.Kind == g.Kind {
		return c.base[was.Path()]
	}
	return nil
}

// isSameGuest reports whether a file that is new in the source describes a guest of the tree or the trash.
func (c *comparison) isSameGuest(g layout.Guest, l liveGuest, content []byte) bool {
	source := c.source[g.Path()]
	for vmid, known := range c.identities.Guests {
		_, isTaken := c.inSource[vmid]
		if known.ID == l.record.ID() && (!isTaken || vmid == g.VMID && known.Removed == digestOf(source)) { // the file follows its guest, or returns
			return true
		}
	}
	if (trash.Rewrite{Kind: g.Kind, VMID: g.VMID, Old: string(content), New: string(source), ByRoot: true, FromRepository: c.skip != nil}).IsSameGuest() {
		return true
	}
	wanted := l.completed(source)
	return !slices.ContainsFunc(keysOf(l.settings, wanted), func(key string) bool { return !l.agree(l.settings, wanted, key) })
}

// identityOfMissing returns the ID of the guest that the source's file describes while the tree has none
// with its VMID. It is "" if that is unknown, or if the file is meant for a new guest.
func (c *comparison) identityOfMissing(g layout.Guest) string {
	source, base := c.source[g.Path()], c.baseOf(g)
	if isRewritten := len(base) > 0 && trash.Compare(parseGuest(g, base), parseGuest(g, source)) <= trash.Changed; isRewritten {
		return ""
	}
	return c.identities.of(g.VMID, source)
}

// isFollowed reports whether a guest of the tree is the one that a version of its file in the source describes.
// If no identity is known, the two must have a least likeness.
func (c *comparison) isFollowed(at layout.Guest, file []byte, least trash.Likeness) (bool, error) {
	content, e1 := c.current(at.Path())
	record, e2 := inventory.Read(c.tree, at.VMID)
	if err := errors.Join(e1, e2); err != nil {
		return false, err
	}
	id := c.identities.of(at.VMID, file)
	if id != "" && id == record.ID() {
		return true, nil
	}
	likeness := trash.Compare(parseGuest(at, file), parseGuest(at, content))
	if id == "" {
		return likeness >= least, nil
	}
	// A guest that was destroyed and restored has a new identity. And the operator may adopt another guest.
	isRestored := record.System.IsRestored && likeness >= trash.Undecided
	return isRestored || likeness == trash.SameAddress || bytes.Equal(file, exportGuest(at, content)), nil
}

// whyNotUpdated says why the source's files of a guest must not be applied, or returns "".
func (c *comparison) whyNotUpdated(g layout.Guest) (string, error) {
	at, exists := c.inTree[g.VMID]
	if !exists {
		return c.whyNotCreated(g)
	}
	source := c.source[g.Path()]
	isNew := len(c.baseOf(g)) == 0 && hasContent(c.base) && c.identities.of(g.VMID, source) == "" // checkSameGuest decides about that
	if at.Kind != g.Kind || isNew {
		return "", nil
	}
	isFollowed, err := c.isFollowed(at, source, trash.Changed)
	if base := c.baseOf(g); err == nil && !isFollowed && len(base) > 0 {
		isFollowed, err = c.isFollowed(at, base, trash.Changed)
	}
	if err != nil {
		return "", err
	}
	if !isFollowed {
		return fmt.Sprintf("VMID %d belongs to another guest now; replace its file with the one that 'etcpve export' writes", g.VMID), nil
	}
	current, err := c.current(at.Path())
	if file := parseGuest(g, source); asksForDisks(file) && trash.Compare(file, parseGuest(g, current)) == trash.Unrelated {
		return "the file now describes another guest, which would get the disks of the present one; remove the file in one commit, and add it in the next", err
	}
	return "", err
}

// whyNotCreated is whyNotUpdated for a guest that the tree lacks.
func (c *comparison) whyNotCreated(g layout.Guest) (string, error) {
	if _, found, err := c.findInTrash(g); found || err != nil {
		return "", err
	}
	id := c.identityOfMissing(g)
	if id != "" {
		for vmid := range c.inTree {
			if record, err := inventory.Read(c.tree, vmid); err != nil || record.ID() == id {
				return fmt.Sprintf("the guest was renumbered in the cluster; move its files to VMID %d", vmid), err
			}
		}
	}
	base := c.baseOf(g)
	isEdit := len(base) > 0 && trash.Compare(parseGuest(g, base), parseGuest(g, c.source[g.Path()])) >= trash.Undecided
	if isOverwritten := id != "" && c.base == nil; isEdit || isOverwritten {
		return "the guest was destroyed or renumbered in the cluster; remove its file, or give it another name to create a new guest", nil
	}
	return "", nil
}

func asksForDisks(c *guest.Config) bool {
	return slices.ContainsFunc(guest.Volumes(c.Kind, c.Main), func(v guest.Volume) bool {
		_, _, isRequest := guest.NewVolume(v.Volume)
		return isRequest
	})
}

// whyNotRemoved says why a guest's file must stay although it has left the source, or returns "".
func (c *comparison) whyNotRemoved(path string) (string, error) {
	vmid := VMIDOf(path)
	at, was := c.inTree[vmid], c.guestsOfBase[vmid]
	if c.skip == nil || at.VMID == 0 || was.VMID == 0 {
		return "", nil
	}
	if isFollowed, err := c.isFollowed(at, c.base[was.Path()], trash.Undecided); err != nil || isFollowed && was.Kind == at.Kind {
		return "", err
	}
	return fmt.Sprintf("the guest with VMID %d is another one than the repository had, so it stays", vmid), nil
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
		if !hasLeftSource || was.Kind != g.Kind {
			continue
		}
		if old := c.base[was.Path()]; bytes.Equal(old, content) || trash.Compare(parseGuest(was, old), parseGuest(g, content)) >= trash.SameName {
			return &refs.RefusedError{Problems: []text.Error{{Message: fmt.Sprintf(
				"this is the file of guest %d, whose disks would not follow it; first run '%s renumber %d %d', or for a new guest remove that file in an earlier commit", vmid, map[layout.Kind]string{layout.QEMU: "qm", layout.LXC: "pct"}[g.Kind], vmid, g.VMID)}}}
		}
	}
	return nil
}
