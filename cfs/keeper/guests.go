package keeper

import (
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/rules/nextid"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// guestRecordLife is for how long the entries of a removed guest are recognized.
const guestRecordLife = 365 * 24 * time.Hour

// recordLeavingGuest notes what must not be forgotten of a guest whose VMID a command frees. It is
// harmless if the guest stays.
func (k *Keeper) recordLeavingGuest(c *command.Command) {
	if c.Op != command.Remove && c.Op != command.Rename {
		return
	}
	g, isGuest := layout.GuestOf(c.Path)
	if to, _ := layout.GuestOf(c.To); !isGuest || to.VMID == g.VMID {
		return
	}
	k.recordUsedVMID(g)
	k.recordPermissions(g)
}

// recordUsedVMID lists a guest's VMID for the option next-id, whether or not that is set yet.
// A creation that has failed does not use its VMID up, and a tree without agents needs no list.
func (k *Keeper) recordUsedVMID(g layout.Guest) {
	dir, _ := layout.Split(layout.UsedVMIDs)
	if _, isInUse := k.Tree.Lookup(dir); !isInUse || trash.IsReservation(g, k.read(g.Path())) {
		return
	}
	if err := k.edit(layout.UsedVMIDs, func(old string) (string, error) { return nextid.WithUsed(old, g.VMID), nil }); err != nil {
		k.Log.Warn("cannot record the VMID of a removed guest as used", "vmid", g.VMID, "err", err) // deleting must stay a way out of a full tree
	}
}

// recordPermissions notes the entries that user.cfg has or has had for a guest. That alone takes no right away.
func (k *Keeper) recordPermissions(g layout.Guest) {
	guest, users, now := kept.GuestWith(g.VMID), k.read(user.File), k.Now().Unix()
	entries := slices.DeleteFunc(k.entriesEverWith(guest.Name()), func(e kept.Entry) bool { return !e.GrantsOn(guest) })
	if len(entries) == 0 {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	err := k.editRecords(func(r *kept.Records) {
		// It counts as replaced at once: rights on a free VMID let their holder create the next guest.
		one := &kept.Record{Object: guest, Deleted: now, Replaced: now, Final: kept.Digest(users), Trash: k.newTrashEntry(g.VMID)}
		for _, earlier := range r.List {
			if earlier.Object == guest && earlier.Trash == one.Trash { // that entry is gone, and its name is used again
				earlier.Trash = ""
			}
		}
		for _, e := range entries {
			hasIt := func(earlier *kept.Record) bool {
				return earlier.Object == guest && slices.Contains(earlier.Members, string(e))
			}
			if !slices.ContainsFunc(r.List, hasIt) {
				one.Members = append(one.Members, string(e))
			}
		}
		if users == "" { // so the entries cannot be taken out, and would return with the file
			for _, e := range one.Members {
				one.Entries = append(one.Entries, kept.Entry(e))
			}
		}
		if len(one.Members) > 0 {
			r.List = append(r.List, one)
		}
	})
	if err != nil { // deleting must stay a way out of a full tree
		k.Log.Warn("cannot record the permissions of a removed guest", "vmid", g.VMID, "err", err)
	}
}

// newTrashEntry returns the name of the entry that was added for a guest whose file is about to go, or "".
func (k *Keeper) newTrashEntry(vmid uint32) string {
	all, _ := trash.Of(view.New(k.Tree.FS())).Entries(vmid) // without a name, the record outlasts a return
	for _, e := range slices.Backward(all) {
		if e.State == trash.InPlace && e.Reason != trash.VolumeRemoved {
			return e.Name
		}
	}
	return ""
}

// recordGuestEntries holds back the entries of removed guests that a save of user.cfg brings back,
// and finds those that are meant for the present guests.
func (c *accessChange) recordGuestEntries(r *kept.Records) {
	c.confirmed = map[kept.Entry]bool{}
	if c.path != user.File {
		return
	}
	lines, returning := map[string]bool{}, map[kept.Entry]*kept.Record{}
	for line := range strings.Lines(c.after) {
		lines[strings.TrimSpace(line)] = true
	}
	for _, one := range r.List {
		vmid, isGuest := one.Object.VMID()
		if !isGuest {
			continue
		}
		for _, member := range one.Members {
			e := kept.Entry(member)
			was, is := c.entriesBefore[e] != 0, c.entriesAfter[e] != 0
			switch {
			case is && lines[kept.AnyGuestLine(one.Object)]:
				c.confirmed[e] = !was || slices.Contains(one.Entries, e)
			case is && !was:
				returning[e] = one
			case was && !slices.Contains(one.Entries, e): // it has stayed in force
				c.confirmed[e] = !is && c.k.hasGuest(vmid)
			}
		}
	}
	isDeliberate := len(returning) > 0 && c.onlyAdds(returning)
	for _, e := range slices.Sorted(maps.Keys(returning)) {
		if isDeliberate {
			c.confirmed[e] = true
		} else if one := returning[e]; !slices.Contains(one.Entries, e) {
			one.Entries = append(one.Entries, e)
		}
	}
}

// onlyAdds tells a grant from an old copy of user.cfg: it appends the entries, or it adds them, changes
// nothing else, and gives no earlier version. Transactions, as of git, apply whole files from elsewhere.
func (c *accessChange) onlyAdds(entries map[kept.Entry]*kept.Record) bool {
	if c.k.isStaged {
		return false
	}
	if c.appends {
		return strings.TrimSpace(c.before) != "" && len(added(c.was, c.is)) == 0
	}
	version, added := kept.Digest(c.after), map[kept.Entry]bool{}
	for e, one := range entries {
		if one.LastVersion() == version { // which the history may have lost
			return false
		}
		added[e] = true
	}
	return kept.Without(c.after, added) == c.before && !c.history.isOldVersion()
}

// hasGuest reports whether a VMID has a configuration. A file that is being created is still empty.
func (k *Keeper) hasGuest(vmid uint32) bool {
	g, exists, _ := view.New(k.Tree.FS()).Locate(vmid) // in doubt, its entries stay recorded
	return exists && k.read(g.Path()) != ""
}
