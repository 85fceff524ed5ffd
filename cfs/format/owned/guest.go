package owned

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/trash"
	"etcpve/cfs/layout"
)

// identifyingKeys tell a guest from another one, and from itself before a rollback.
var identifyingKeys = []string{"hostname", "name", "smbios1", "vmgenid"}

// mayLoseFacts spares most saves the parsing. It is false for settings other than volumes and locks that are added to the end of the file,
// and if the sections are unchanged, there is no saved memory, and no line with a volume, a key of the product or an identifying key has changed.
func mayLoseFacts(kind layout.Kind, current, saved string) bool {
	mayBeGone := func(key string) bool { return key == "lock" || guest.IsVolume(kind, key) }
	if added, isAppended := strings.CutPrefix(saved, current); isAppended && strings.HasSuffix(current, "\n") && !strings.Contains(added, "[") {
		return guest.LacksLine("", added, mayBeGone)
	}
	current, sections := cutSections(current)
	saved, savedSections := cutSections(saved)
	if sections != savedSections || strings.Contains(current, "[") || strings.Contains(saved, "[") || strings.Contains(saved, "vmstate:") {
		return true
	}
	return guest.LacksLine(current, saved, func(key string) bool { return mayBeGone(key) || key == "parent" }) || guest.LacksLine(saved, current, func(key string) bool {
		p := guest.Keys(kind)[key]
		return p != nil && p.ProductOwned || mayBeGone(key) || strings.HasPrefix(key, "unused") || slices.Contains(identifyingKeys, key)
	})
}

// cutSections splits a guest's file before the first line that starts with a bracket.
func cutSections(content string) (settings, sections string) {
	if i := strings.Index(content, "\n["); i >= 0 {
		return content[:i+1], content[i+1:]
	}
	return content, ""
}

// A guestSave puts the product's facts back into the file of a guest.
type guestSave struct {
	tree        Tree
	node        string
	file, now   *guest.Config
	saved       string // the text of file
	isOutdated  bool   // the file is known to be an older copy
	isTruncated bool   // the file is the current one without its last lines
	kept        []Kept

	facts *inventoryfile.Facts // nil until they are needed
}

// keepFacts begins with the differences that prove a file to be outdated. Others could be deliberate,
// and are accepted from a file that is up to date.
func (s *guestSave) keepFacts() {
	changesMore := !s.changesOnlyLock()
	s.isOutdated = s.isOutdated || s.hasResumedState() || s.hasEndedLock()
	s.followVolumes()
	s.followReassignments()
	s.keepSnapshots()
	s.keepMarkedKeys()
	s.dropSnapshots(s.wasDeleted)
	if s.isOutdated = s.isOutdated || len(s.kept) > 0 || s.hasEarlierNamesake(); s.isOutdated {
		s.keepSnapshots()
		s.dropSnapshots(func(string) bool { return true })
	}
	s.keepSnapshotSettings()
	s.keepParent()
	s.keepLock(changesMore)
	s.keepVMGenID()
	s.keepEFIType()
	s.warnOfOtherGuest()
}

// warnOfOtherGuest keeps nothing, because an operator may give a guest a new name and address at once.
func (s *guestSave) warnOfOtherGuest() {
	if trash.Compare(s.file, s.now) == trash.Unrelated {
		s.note("", "the last save changed at least two of the name, the UUID and the MAC addresses; "+
			"if it was the file of another guest, 'etcpve log %d' shows the change to undo", s.now.VMID)
	}
}

// keepVMGenID keeps the ID by which a VM learns that it was rolled back or restored.
func (s *guestSave) keepVMGenID() {
	if !isSame(s.file.Main, s.now.Main, "vmgenid") && s.now.Main.Has("vmgenid") && slices.Contains(s.record().EarlierVMGenIDs, s.file.Main.Get("vmgenid")) {
		copyKey(s.file.Main, s.now.Main, "vmgenid")
		s.note("vmgenid", "vmgenid: the last save had the value from before a rollback or restore, so the newer one was kept")
	}
}

func (s *guestSave) record() *inventoryfile.Facts {
	if s.facts == nil {
		facts := inventoryfile.ParseFacts(s.tree.Record(s.now.VMID))
		s.facts = &facts
	}
	return s.facts
}

// command returns a call of the guest's tool.
func (s *guestSave) command(verb string, args ...string) string {
	tool := map[layout.Kind]string{layout.QEMU: "qm", layout.LXC: "pct"}[s.now.Kind]
	return "'" + strings.Join(append([]string{tool, verb, strconv.FormatUint(uint64(s.now.VMID), 10)}, args...), " ") + "'"
}

func (s *guestSave) note(key, format string, args ...any) {
	s.kept = append(s.kept, Kept{Key: key, Text: fmt.Sprintf(format, args...)})
}

func isSame(a, b *guest.Section, key string) bool {
	return a.Has(key) == b.Has(key) && a.Get(key) == b.Get(key)
}

func copyKey(to, from *guest.Section, key string) {
	if to.Delete(key); from.Has(key) {
		to.Set(key, from.Get(key))
	}
}

// keepMarkedKeys keeps the keys of the product that the file lacks. A file that sets one knows of it.
func (s *guestSave) keepMarkedKeys() {
	keys := guest.Keys(s.now.Kind)
	for _, key := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.now.Main.Keys(), s.file.Main.Keys())))) {
		if p := keys[key]; p == nil || !p.ProductOwned || key == "lock" || key == "parent" || isSame(s.file.Main, s.now.Main, key) {
			continue
		}
		switch {
		case key == "template":
			if s.now.Main.Bool(s.now.Kind, key) && !s.file.Main.Has(key) {
				copyKey(s.file.Main, s.now.Main, key)
				s.note(key, "template: the last save lacked this line, which was kept; write 'template: 0' to change it")
			}
		case s.isOutdated && !s.now.Main.Has(key):
			s.file.Main.Delete(key)
			s.note("", "%s: the last save was an older copy, so this line was left out", key)
		case s.isOutdated || !s.file.Main.Has(key) && strings.HasPrefix(s.now.Main.Get("lock"), "suspend"):
			copyKey(s.file.Main, s.now.Main, key)
			s.note(key, "%s: the last save did not know of the saved memory, which was kept; %s discards it", key, s.command("set", "--delete", "vmstate"))
		}
	}
}

// lookBack is how many versions of a file are searched for a state that has ended.
const lookBack = 200

// hasEarlierVersion reports whether the guest's file has had a content that matches, on any node.
func (s *guestSave) hasEarlierVersion(matches func(version []byte) bool) bool {
	if s.tree.History == nil {
		return false
	}
	others, _ := s.tree.List("nodes") // without the list, the present node is searched
	others = slices.DeleteFunc(others, func(node string) bool { return node == s.node })
	return slices.ContainsFunc(append([]string{s.node}, others...), func(node string) bool {
		return slices.ContainsFunc(s.tree.History(layout.Guest{VMID: s.now.VMID, Node: node, Kind: s.now.Kind}.Path(), lookBack), matches)
	})
}

// hasEndedLock reports whether the file is a copy from a time when a task had locked the guest.
func (s *guestSave) hasEndedLock() bool {
	isNewLock := s.file.Main.Has("lock") && !s.now.Main.Has("lock") && s.file.Main.Len() > 1
	return isNewLock && !s.record().WasLockedByEditor && s.hasEarlierVersion(func(version []byte) bool { return string(version) == s.saved })
}

// hasResumedState reports whether the file is from a hibernation that has ended: its saved memory is
// in an earlier version of the file, and the guest no longer has that volume.
func (s *guestSave) hasResumedState() bool {
	state := []byte(s.file.Main.Get("vmstate"))
	if len(state) == 0 || s.now.Main.Has("vmstate") || strings.Contains(s.now.Text(), string(state)) {
		return false
	}
	return s.hasEarlierVersion(func(version []byte) bool { return bytes.Contains(version, state) })
}

// changesOnlyLock reports whether the file says what the current one says, apart from the lock.
func (s *guestSave) changesOnlyLock() bool {
	if isSame(s.file.Main, s.now.Main, "lock") {
		return false
	}
	if s.now.Main.Len() == 1 && len(s.now.Snapshots) == 0 { // a script has only reserved the VMID
		return true
	}
	file := s.file.Clone()
	copyKey(file.Main, s.now.Main, "lock")
	return file.Text() == s.now.Text()
}

// keepLock lets a save remove a lock that no task holds, if it changes nothing else or an editor has set the lock.
func (s *guestSave) keepLock(changesMore bool) {
	lock, isLocked := s.now.Main.Lookup("lock")
	isOverlooked := isLocked && !s.file.Main.Has("lock") && changesMore && s.record().EditorsLock != lock
	switch {
	case isSame(s.file.Main, s.now.Main, "lock"):
	case !isLocked && s.isOutdated:
		s.note("", "lock: the last save was an older copy, so its lock '%s' was left out; %s sets it", s.file.Main.Get("lock"), s.command("set", "--lock", s.file.Main.Get("lock")))
		s.file.Main.Delete("lock")
	case isLocked && (s.isOutdated || isOverlooked || s.tree.IsLockHeld(s.node, s.now.VMID, lock)):
		s.file.Main.Set("lock", lock)
		s.note("lock", "lock: the last save did not know of the lock '%s', which was kept; %s removes it", lock, s.command("unlock"))
	}
}

// keepSnapshots keeps the sections that the file lacks. A file that is up to date may rename one, and
// may remove one that a crashed task has left incomplete.
func (s *guestSave) keepSnapshots() {
	for _, name := range slices.Sorted(maps.Keys(s.now.Snapshots)) {
		snapshot := s.now.Snapshots[name]
		if s.file.Snapshots[name] != nil || isHandWritten(snapshot) {
			continue
		}
		isLeftOver := snapshot.Has("snapstate") && !s.tree.IsLockHeld(s.node, s.now.VMID, s.now.Main.Get("lock"))
		if !s.isOutdated && (isLeftOver || s.isRenamed(snapshot)) {
			continue
		}
		s.file.Snapshots[name] = snapshot.Clone()
		s.kept = append(s.kept, Kept{Removal: name, Text: fmt.Sprintf("the last save lacked the snapshot '%s', which was kept; %s deletes it", name, s.command("delsnapshot", name))})
	}
}

// isHandWritten reports whether a section lacks what every task writes into a snapshot. It is the operator's then.
func isHandWritten(snapshot *guest.Section) bool {
	return !snapshot.Has("snaptime") && !snapshot.Has("snapstate")
}

// isRenamed reports whether the file has a snapshot under another name.
func (s *guestSave) isRenamed(snapshot *guest.Section) bool {
	for name, other := range s.file.Snapshots {
		if s.now.Snapshots[name] == nil && snapshot.Has("snaptime") && isSame(snapshot, other, "snaptime") {
			return true
		}
	}
	return false
}

// hasEarlierNamesake reports whether the file has a snapshot that was deleted and taken again.
func (s *guestSave) hasEarlierNamesake() bool {
	for name, saved := range s.file.Snapshots {
		if now := s.now.Snapshots[name]; now != nil && !isSame(now, saved, "snaptime") {
			return true
		}
	}
	return false
}

func (s *guestSave) wasDeleted(name string) bool {
	return slices.Contains(s.record().DeletedSnapshots, inventoryfile.SnapshotID(name, s.file.Snapshots[name].Get("snaptime")))
}

// dropSnapshots removes some of the sections that the current file does not have.
func (s *guestSave) dropSnapshots(isDropped func(name string) bool) {
	for _, name := range slices.Sorted(maps.Keys(s.file.Snapshots)) {
		if s.now.Snapshots[name] == nil && isDropped(name) {
			s.file.RemoveSnapshot(name)
			s.note("", "the last save had a section [%s], which was left out: the guest has no such snapshot", name)
		}
	}
}

// keepSnapshotSettings keeps what snapshots have recorded. Their descriptions are the operator's.
func (s *guestSave) keepSnapshotSettings() {
	for _, name := range slices.Sorted(maps.Keys(s.now.Snapshots)) {
		was, saved := s.now.Snapshots[name], s.file.Snapshots[name]
		if saved == nil || isHandWritten(was) {
			continue
		}
		var changed []string
		for _, key := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(was.Keys(), saved.Keys())))) {
			if !isSame(was, saved, key) && !s.isRepair(was, saved, key) {
				copyKey(saved, was, key)
				changed = append(changed, key)
			}
		}
		if changed != nil {
			s.note("", "%s: the last save changed this in the snapshot '%s', which was kept as it was; the guest's own settings are above the first [section]",
				strings.Join(changed, ", "), name)
		}
	}
}

// isRepair reports whether a file that is up to date may change a setting of a snapshot.
func (s *guestSave) isRepair(was, saved *guest.Section, key string) bool {
	switch {
	case s.isOutdated:
		return false
	case key == "parent":
		return s.file.Snapshots[was.Get(key)] == nil
	case !saved.Has(key), s.isTruncated: // such as a line that was appended by mistake
		return true
	case key == "vmstate", guest.IsVolume(s.now.Kind, key): // such as after a storage was renamed
		return true
	}
	// A replacement in the whole file changes the guest too, and so does moving an appended line up.
	return !isSame(s.file.Main, s.now.Main, key)
}

// keepParent keeps the snapshot on which the guest is based, as long as that has a section.
func (s *guestSave) keepParent() {
	parent := s.file.Main.Get("parent")
	isNewSection := s.file.Snapshots[parent] != nil && s.now.Snapshots[parent] == nil
	mayChange := !s.isOutdated && (isNewSection || s.file.Snapshots[s.now.Main.Get("parent")] == nil)
	if isSame(s.file.Main, s.now.Main, "parent") || mayChange {
		return
	}
	if copyKey(s.file.Main, s.now.Main, "parent"); len(s.kept) == 0 {
		s.note("parent", "parent: the last save changed this line, which was kept; only snapshots and rollbacks change it")
	}
}
