package transaction

import (
	"fmt"
	"slices"

	"etcpve/cfs/format"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// vmidOf returns the VMID of a guest's configuration, power file or firewall file.
func vmidOf(path string) (uint32, bool) {
	if g, ok := layout.GuestOf(path); ok {
		return g.VMID, true
	}
	if vmid, ok := layout.PowerOf(path); ok {
		return vmid, true
	}
	return layout.FirewallOf(path)
}

// vmidsOf returns the VMIDs whose own files an edit changes.
func vmidsOf(e edit) (all []uint32) {
	for _, path := range []string{e.Path, e.From} {
		if vmid, ok := vmidOf(path); ok {
			all = append(all, vmid)
		}
	}
	return all
}

// protectNewMemberships keeps the trash from taking the HA entries, jobs and permissions that edits write
// for a VMID for those of a guest that was deleted a moment ago.
func (s *staging) protectNewMemberships(edits []edit) error {
	var vmids []uint32
	for _, e := range edits {
		vmids = append(vmids, trash.ChangedMembers(e.Path, string(e.Old), string(e.New))...)
		if g, isGuest := layout.GuestOf(e.Path); isGuest && e.Old == nil {
			vmids = append(vmids, g.VMID)
		}
	}
	if len(vmids) == 0 {
		return nil
	}
	bin := s.rules.Trash(s.by)
	after := bin.View.With(filesOf(edits))
	for _, vmid := range slices.Compact(slices.Sorted(slices.Values(vmids))) {
		if err := bin.DropReplacedMemberships(vmid, after); err != nil {
			return fmt.Errorf("the trash entry of guest %d: %w", vmid, err)
		}
	}
	return nil
}

// identifyGuests returns the identity of the guest that has each VMID that some edits concern, once they
// are staged, or "" for a free VMID. A guest that has no identity yet gets one.
func (s *staging) identifyGuests(edits []edit) (ids map[uint32]string, err error) {
	ids = map[uint32]string{}
	for _, e := range edits {
		for _, vmid := range append(vmidsOf(e), trash.ChangedMembers(e.Path, string(e.Old), string(e.New))...) {
			if _, exists := s.Guest(vmid); !exists {
				ids[vmid] = ""
			} else if ids[vmid], err = s.rules.Trash(s.by).Identify(vmid, inventoryfile.NewID()); err != nil {
				return nil, fmt.Errorf("%s: %w", inventoryfile.Path(vmid), err)
			}
		}
	}
	return ids, nil
}

// withoutOtherGuests returns the committed edits that a rollback may take back, and why it must
// leave the others. ids are those of identifyGuests; a record of an older release has none.
// isUnattended says that nobody has asked for the rollback.
func (s *staging) withoutOtherGuests(committed []edit, ids map[uint32]string, isUnattended bool) (edits []edit, left []text.Error) {
	reasons := map[uint32]string{}
	for _, e := range committed {
		for _, vmid := range vmidsOf(e) {
			switch {
			case s.isReplaced(vmid, ids):
				reasons[vmid] = fmt.Sprintf("VMID %d was given to another guest since", vmid)
			case s.isProtectedSince(e):
				reasons[vmid] = fmt.Sprintf("guest %d has been protected since", vmid)
			case isUnattended && s.isTakenIntoUse(e, committed):
				reasons[vmid] = fmt.Sprintf("guest %d has been changed or started since", vmid)
			}
		}
	}
	for _, e := range committed {
		vmids := vmidsOf(e)
		if i := slices.IndexFunc(vmids, func(vmid uint32) bool { return reasons[vmid] != "" }); i >= 0 {
			left = append(left, text.Error{File: e.Path, Message: reasons[vmids[i]]})
		} else {
			edits = append(edits, e)
		}
	}
	return edits, left
}

// isReplaced reports whether a VMID has another guest than at the commit.
func (s *staging) isReplaced(vmid uint32, ids map[uint32]string) bool {
	id, isKnown := ids[vmid]
	_, exists := s.Guest(vmid)
	return exists && isKnown && (id == "" || id != s.rules.Trash(s.by).GuestID(vmid))
}

// withoutInheritance takes out of the edits of a rollback the permissions, jobs and other memberships
// that they would give to the new guest of a VMID.
func (s *staging) withoutInheritance(edits []edit, ids map[uint32]string) []edit {
	for vmid := range ids {
		if !s.isReplaced(vmid, ids) {
			continue
		}
		for i, e := range edits {
			if e.New != nil {
				edits[i].New = []byte(trash.WithoutNewMemberships(e.Path, string(e.Old), string(e.New), vmid))
			}
		}
	}
	return edits
}

// isProtectedSince reports whether an edit has created a guest to which somebody has added protection.
func (s *staging) isProtectedSince(e edit) bool {
	created, isGuest := layout.GuestOf(e.Path)
	now, exists := s.Guest(created.VMID)
	if !isGuest || !exists || e.Old != nil {
		return false
	}
	isProtected := func(content []byte) bool {
		c, _ := guest.Parse(now.Kind, now.VMID, string(content))
		return c.Main.Bool(now.Kind, "protection")
	}
	return !isProtected(e.New) && isProtected(contentOf(s.Lookup(now.Path())))
}

// isTakenIntoUse reports whether an edit has created a guest that somebody has changed or started since.
func (s *staging) isTakenIntoUse(e edit, committed []edit) bool {
	g, isGuest := layout.GuestOf(e.Path)
	now, exists := s.Guest(g.VMID)
	if !isGuest || !exists || e.Old != nil {
		return false
	}
	startsGuest := func(other edit) bool {
		isPower := other.Path == layout.PowerPath(g.VMID) && other.New != nil && format.PowerState(string(other.New)) != "stopped"
		isHA := other.Path == resources.File && slices.Contains(trash.ChangedMembers(other.Path, string(other.Old), string(other.New)), g.VMID)
		return isPower || isHA
	}
	if holderOf(s.Tree, g.VMID).Runs() && !slices.ContainsFunc(committed, startsGuest) {
		return true
	}
	created, _ := guest.Parse(g.Kind, g.VMID, string(e.New))
	current, _ := guest.Parse(now.Kind, now.VMID, string(contentOf(s.Lookup(now.Path()))))
	return isEditedSince(created, current)
}

// generatedKeys are those that agents add to the file of a new guest.
var generatedKeys = []string{"arch", "lock", "meta", "ostype", "smbios1", "vmgenid"}

// isEditedSince reports whether the file of a new guest has more changes than agents make. It cannot
// tell the keys that somebody has added from those of a template.
func isEditedSince(created, current *guest.Config) bool {
	if len(current.Snapshots) != len(created.Snapshots) || current.Pending.Len() > created.Pending.Len() {
		return true
	}
	source, nothing := created.Main.SourceKey(created.Kind), guest.New(created.Kind, created.VMID)
	return slices.ContainsFunc(slices.Concat(created.Main.Keys(), current.Main.Keys()), func(key string) bool {
		switch {
		case key == source, created.Main.Get(key) == current.Main.Get(key):
			return false
		case !created.Main.Has(key):
			return source == "" && !slices.Contains(generatedKeys, key)
		}
		return !current.Main.Has(key) || !isFilledIn(key, nothing, created, current)
	})
}
