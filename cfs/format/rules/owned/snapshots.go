package owned

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
)

func namesOf(c *guest.Config) []string { return slices.Sorted(maps.Keys(c.Snapshots)) }

// isHandWritten reports whether a section lacks what every task writes into a snapshot, so that it has no data.
func isHandWritten(snapshot *guest.Section) bool {
	return !snapshot.Has("snaptime") && !snapshot.Has("snapstate")
}

func (s *guestSave) keepSnapshots() {
	for _, name := range namesOf(s.saved) {
		if !s.hasEnded(name) {
			continue
		}
		if s.now.Snapshots[name] == nil {
			s.note(Kept{Section: name}, "a save had this snapshot, which was left out because it has been deleted")
		}
		delete(s.saved.Snapshots, name) // from here on, it counts as omitted
		delete(s.result.Snapshots, name)
	}
	for _, name := range namesOf(s.now) {
		now := s.now.Snapshots[name]
		isInProgress := now.Has("snapstate") && s.tree.LockLasts(s.node, s.now)
		isLeftOver := now.Has("snapstate") && !isInProgress
		switch {
		case isHandWritten(now):
		case s.saved.Snapshots[name] != nil:
			s.keepSnapshotKeys(name, isInProgress)
		case !isLeftOver && !s.isRenamed(now):
			s.result.Snapshots[name] = now.Clone()
			s.note(Kept{Section: name, IsForData: true}, "a save lacked this snapshot, which was kept; %s deletes it", s.command("delsnapshot", name))
		}
	}
	s.keepParent("")
	for _, name := range namesOf(s.saved) {
		if s.now.Snapshots[name] != nil {
			s.keepParent(name)
		}
	}
}

// hasEnded reports whether a saved section is that of a deleted snapshot, or of an unfinished one that is complete now.
func (s *guestSave) hasEnded(name string) bool {
	saved, now := s.saved.Snapshots[name], s.now.Snapshots[name]
	if now != nil && saved.Has("snapstate") && !now.Has("snapstate") {
		return !isHandWritten(now)
	}
	isPresent := now != nil && isSame(saved, now, "snaptime")
	return !isPresent && slices.Contains(s.record.DeletedSnapshots, inventoryfile.SnapshotID(name, saved.Get("snaptime")))
}

// isRenamed reports whether the save has a snapshot under another name.
func (s *guestSave) isRenamed(snapshot *guest.Section) bool {
	return snapshot.Has("snaptime") && slices.ContainsFunc(namesOf(s.saved), func(name string) bool {
		return s.now.Snapshots[name] == nil && isSame(snapshot, s.saved.Snapshots[name], "snaptime")
	})
}

// keepSnapshotKeys decides the keys of a snapshot that both files have.
func (s *guestSave) keepSnapshotKeys(name string, isInProgress bool) {
	saved, now := s.saved.Snapshots[name], s.now.Snapshots[name]
	if s.keepMemory(name); isInProgress {
		s.keep(Kept{Section: name, Key: "snapstate"}, "a save changed this line, which was kept because a task is working on the snapshot")
	}
	present := attachedVolumes(s.now.Kind, now)
	for _, v := range guest.Volumes(s.now.Kind, saved) {
		if other, has := present[v.Key]; has && other.Volume != v.Volume && s.record.Replaced[v.Volume] != "" {
			s.keep(Kept{Section: name, Key: v.Key, IsForData: true}, "a save named '%s', but '%s' has replaced it and was kept", v.Volume, other.Volume)
		}
	}
	for _, key := range saved.Keys() { // a tool that edits the last matching line hits the last snapshot
		p := guest.Keys(s.now.Kind)[key]
		isSetting := p != nil && !p.ProductOwned && !guest.IsVolume(s.now.Kind, key) && s.now.Main.Has(key)
		if isSetting && !isSame(saved, now, key) && isSame(s.saved.Main, s.now.Main, key) && !isSame(saved, s.now.Main, key) {
			s.warn("%s: the last save changed this only in the snapshot '%s'; the guest's own settings are above the first [section]", key, name)
		}
	}
}

// keepParent keeps a parent if the save omits the line or that snapshot, or names a deleted one instead.
func (s *guestSave) keepParent(section string) {
	k := Kept{Section: section, Key: "parent"}
	parent, saved := k.ValueIn(s.now), k.ValueIn(s.saved)
	isDeleted := s.result.Snapshots[saved] == nil && slices.ContainsFunc(s.record.DeletedSnapshots, func(id string) bool {
		return strings.HasPrefix(id, inventoryfile.SnapshotID(saved, ""))
	})
	switch hasSection := s.result.Snapshots[parent] != nil; {
	case hasSection && s.saved.Snapshots[parent] == nil: // the warning about the section says enough
		copyKey(k.SectionIn(s.result), k.SectionIn(s.now), k.Key)
	case hasSection && saved == "", isDeleted:
		s.keep(k, "a save lacked this line or named a deleted snapshot, so it was kept as it was")
	}
}
