package inventory

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Summary is the part of a configuration that a record follows.
type Summary struct {
	Volumes  map[string]Volume // with Listed, Current, Attached and Shifted
	Drives   map[string]string
	Identity map[string]string
	Pending  map[string]bool // volumes that only wait for the next start

	snapshots    map[string]string // inventoryfile.SnapshotID by name
	inactive     map[place]string  // the volumes that are not attached: unused ones, saved memory and those of snapshots
	lock, memory string
}

// A place is a key of a snapshot, or of the guest's own settings.
type place struct{ snapshot, key string }

// Summarize returns what a record has to know of a configuration.
func Summarize(c *guest.Config) Summary {
	s := Summary{Volumes: map[string]Volume{}, Drives: map[string]string{}, Identity: Identities(c)}
	s.inactive, s.lock, s.memory = map[place]string{}, c.Main.Get("lock"), c.Main.Get("vmstate")
	for _, m := range Mentions(c) {
		if !m.Attached {
			s.inactive[place{m.Snapshot, m.Key}] = m.Volume
		}
		v := s.Volumes[m.Volume]
		v.Current = v.Current || m.Snapshot == "" && m.Key != "vmstate"
		v.Attached = v.Attached || m.Attached
		if m.Attached && v.Listed == 0 {
			v.Listed = m.Size
		}
		if m.Attached && m.Key == "rootfs" {
			shifted := c.Main.Bool(layout.LXC, "unprivileged")
			v.Shifted = &shifted
		}
		s.Volumes[m.Volume] = v
	}
	s.Pending, s.snapshots = map[string]bool{}, map[string]string{}
	for name, snapshot := range c.Snapshots {
		if !isBorrowed(c, name) {
			s.snapshots[name] = inventoryfile.SnapshotID(name, snapshot.Get("snaptime"))
		}
	}
	for _, m := range mentionsIn(c.Kind, c.Pending, "") {
		s.Pending[m.Volume] = !slices.ContainsFunc(mentionsIn(c.Kind, c.Main, ""), func(other Mention) bool { return other.Volume == m.Volume })
	}
	for _, section := range []*guest.Section{c.Main, c.Pending} {
		for _, v := range guest.Volumes(c.Kind, section) {
			if _, ok := MentionOf(v); !ok {
				continue
			}
			if v.IsCDROM() && !v.IsCloudInit() && NamedAfter(v.Volume) == 0 { // changing a CD costs no commit
				delete(s.Volumes, v.Volume)
				continue
			}
			delete(v.Options, "size")
			s.Drives[v.Key] = v.String()
		}
	}
	return s
}

// isBorrowed reports whether all disks of a snapshot are those of other guests, as in a copy of their
// file. Deleting it leaves the data, so its section may return.
func isBorrowed(c *guest.Config, snapshot string) bool {
	disks := slices.DeleteFunc(mentionsIn(c.Kind, c.Snapshots[snapshot], snapshot), func(m Mention) bool { return NamedAfter(m.Volume) == 0 })
	return len(disks) > 0 && !slices.ContainsFunc(disks, func(m Mention) bool { return NamedAfter(m.Volume) == c.VMID })
}

// VolumeOf returns the volume in a value of Record.Drives or Record.Made.
func VolumeOf(value string) string {
	volume, _, _ := strings.Cut(value, ",") // the canonical form has it first
	return volume
}

// NoteEdit records a change that a tool or a task has made to a configuration. Such a change is
// deliberate: a volume that it removes is forgotten, and the sizes that it writes are true. The notes are applied last.
func NoteEdit(ctx context.Context, tree pvefs.Tree, vmid uint32, before, after Summary, notes ...func(*Record)) error {
	return Update(ctx, tree, vmid, func(r *Record) {
		r.passBackupMarks(before, after)
		r.noteNames(before, after)
		r.noteDrives(vmid, before, after)
		r.forgetReassignments(before.Drives, after.Drives)
		r.noteVolumes(vmid, before, after)
		r.noteEnds(before, after)
		r.noteLock(before.lock, after.lock)
		r.noteVMGenID(before.Identity["vmgenid"], after.Identity["vmgenid"])
		r.Kept = slices.DeleteFunc(r.Kept, inventoryfile.Kept.IsAboutLastSave)
		for key := range before.Identity {
			if after.Identity[key] == "" {
				delete(r.Identity, key)
			}
		}
		for key, value := range after.Identity {
			if value != before.Identity[key] {
				r.Identity[key] = value
				delete(r.Copied, key)
			}
		}
		for _, note := range notes {
			note(r)
		}
	})
}

// noteNames follows the volumes that are not attached to their new names, as after a migration, and
// notes the volumes that are new.
func (r *Record) noteNames(before, after Summary) {
	isRenamed := map[string]bool{}
	for at, old := range before.inactive {
		volume := after.inactive[at]
		if _, isOld := before.Volumes[volume]; !isOld && volume != "" && slices.Contains(r.TakenOut, old) {
			r.TakeOut(volume) // a disk move lists its source too
		}
		if _, stays := after.Volumes[old]; stays || volume == "" {
			continue
		}
		if isRenamed[volume] = true; at.snapshot != "" && r.Replaced[old] == "" {
			r.Replaced[old] = volume
		}
	}
	for volume := range after.Volumes {
		if _, isOld := before.Volumes[volume]; !isOld && !isRenamed[volume] {
			r.noteNewVolume(volume)
		}
	}
}

// noteNewVolume lets saves name a volume although an earlier one with its name was replaced.
func (r *Record) noteNewVolume(volume string) {
	if r.Replaced[volume] != "" {
		r.ReusedNames[volume], r.Replaced[volume] = r.Replaced[volume], ""
	}
}

// Successors returns the successor of each volume that was replaced, even if a new volume has its name now.
// A backup names the old one.
func (r Record) Successors() map[string]string {
	all := map[string]string{}
	for old, successor := range r.Replaced {
		all[old] = cmp.Or(successor, r.ReusedNames[old])
	}
	return all
}

// NoteNewVolume records a volume that was made for a guest and is not in its file yet.
func NoteNewVolume(ctx context.Context, tree pvefs.Tree, vmid uint32, volume string) error {
	g, _, err := view.Of(tree).Locate(vmid)
	if err != nil {
		return err
	}
	return update(ctx, tree, vmid, func(r *Record) error {
		r.noteNewVolume(volume)
		if g.Kind == layout.LXC {
			r.markBackedUp(volume)
		}
		return nil
	})
}

// noteLock remembers a lock that is set. That of a creation comes with the file, and is seen when it goes.
func (r *Record) noteLock(old, lock string) {
	if lock != old {
		r.MayRunElsewhere = false
	}
	switch {
	case lock != old && lock != "":
		r.LastLock = lock
	case lock != old && old == "create":
		r.LastLock = old
	}
}

func (r *Record) noteDrives(vmid uint32, before, after Summary) {
	for key, value := range after.Drives {
		old, volume := VolumeOf(before.Drives[key]), VolumeOf(value)
		storage, _, onStorage := guest.Volume{Volume: volume}.Storage()
		if value == before.Drives[key] || !onStorage || NamedAfter(volume) != vmid {
			continue
		}
		for request, made := range r.Made { // a request follows its disk to another storage, and through a conversion
			if VolumeOf(made) == old && strings.HasPrefix(request, MadeKey(key, "")) {
				r.Made[request] = value
			}
		}
		if old == volume {
			continue
		}
		r.noteReplacement(old, volume, before, after)
		if oldStorage, _, ok := (guest.Volume{Volume: old}).Storage(); ok && r.Made[MadeKey(key, oldStorage)] == "" {
			r.Made[MadeKey(key, oldStorage)] = value
		}
		r.Drives[key], r.Made[MadeKey(key, storage)] = value, value
	}
}

// noteReplacement makes a volume the successor of another, and of all that the other has replaced.
func (r *Record) noteReplacement(old, volume string, before, after Summary) {
	isStillAttached := slices.ContainsFunc(slices.Collect(maps.Values(after.Drives)), func(value string) bool { return VolumeOf(value) == old })
	if old == "" || isStillAttached {
		return
	}
	for _, successors := range []map[string]string{r.Replaced, r.ReusedNames} {
		for earlier, successor := range successors {
			if successor == old {
				successors[earlier] = volume
			}
		}
	}
	r.Replaced[old] = volume
	maps.DeleteFunc(r.Replaced, func(earlier, successor string) bool { return earlier == successor })
	r.Reattached = slices.DeleteFunc(r.Reattached, func(other string) bool { return other == volume || other == old })
	if was := before.Volumes[volume]; was.Current && !was.Attached {
		r.Reattached = append(r.Reattached, volume)
	}
}

// AnnounceEdit records the volumes, snapshots and saved memory that a tool or task is about to replace or end.
// It is for an edit that cannot be one commit with NoteEdit: an outdated copy that is saved between the two would bring them back.
func AnnounceEdit(ctx context.Context, tree pvefs.Tree, vmid uint32, before, after Summary) error {
	successors := map[string]string{}
	for key, value := range after.Drives {
		if old, volume := VolumeOf(before.Drives[key]), VolumeOf(value); NamedAfter(old) == vmid && NamedAfter(volume) == vmid && old != volume {
			successors[old] = volume
		}
	}
	endsSomething := len(after.snapshots) < len(before.snapshots) || before.memory != "" && after.memory == ""
	if len(successors) == 0 && !endsSomething {
		return nil
	}
	return Update(ctx, tree, vmid, func(r *Record) {
		r.noteEnds(before, after)
		for old, volume := range successors {
			r.noteReplacement(old, volume, before, after)
		}
	})
}

// NoteReassignment records that a task gives the disk under one guest's key to another guest.
func NoteReassignment(ctx context.Context, tree pvefs.Tree, source uint32, sourceKey string, target uint32, targetKey string) error {
	return errors.Join(
		Update(ctx, tree, source, func(r *Record) { r.GivenAway[sourceKey] = target }),
		Update(ctx, tree, target, func(r *Record) {
			r.Received = slices.Compact(slices.Sorted(slices.Values(append(r.Received, targetKey))))
		}),
	)
}

// WithdrawReassignment takes back the note of a reassignment that has failed between two of its saves.
func WithdrawReassignment(ctx context.Context, tree pvefs.Tree, source uint32, sourceKey string, target uint32, targetKey string) error {
	return errors.Join(
		Update(ctx, tree, source, func(r *Record) { delete(r.GivenAway, sourceKey) }),
		Update(ctx, tree, target, func(r *Record) {
			r.Received = slices.DeleteFunc(r.Received, func(key string) bool { return key == targetKey })
		}),
	)
}

// forgetReassignments drops the notes about keys that have got a drive again, or have lost the one that they received.
func (r *Record) forgetReassignments(before, after map[string]string) {
	maps.DeleteFunc(r.GivenAway, func(key string, _ uint32) bool { return before[key] == "" && after[key] != "" })
	r.Received = slices.DeleteFunc(r.Received, func(key string) bool { return before[key] != "" && after[key] == "" })
}

// NoteRestore records which volumes of a restored guest replace those that its backup names. A new
// guest's volumes are numbered afresh, so a copy of the earlier file could name the wrong ones. The settings
// stand in for those of the template from which the guest may have been made.
func (r *Record) NoteRestore(archived []guest.Volume, restored *guest.Config, settings string) {
	drives := Summarize(restored).Drives
	for _, old := range archived {
		volume := VolumeOf(drives[old.Key])
		if NamedAfter(old.Volume) == restored.VMID && NamedAfter(volume) == restored.VMID && old.Volume != volume {
			r.Replaced[old.Volume] = volume
		}
	}
	r.System, r.CloudInit = System{Settings: settings, IsRestored: true}, nil
}

// Inherit takes over what the record of a guest's earlier VMID knew about requests and outdated copies.
// renamed has the new name of each volume by its old one.
func (r *Record) Inherit(earlier Record, renamed map[string]string) {
	now := func(value string) string {
		volume := VolumeOf(value)
		return cmp.Or(renamed[volume], volume) + value[len(volume):]
	}
	for request, made := range earlier.Made {
		r.Made[request] = now(made)
	}
	for old, successor := range earlier.Replaced {
		r.Replaced[now(old)] = now(successor)
	}
	for old, successor := range earlier.ReusedNames {
		r.ReusedNames[now(old)] = now(successor)
	}
	for _, volume := range earlier.Reattached {
		if !slices.Contains(r.Reattached, now(volume)) {
			r.Reattached = append(r.Reattached, now(volume))
		}
	}
	for _, volume := range earlier.TakenOut {
		r.TakeOut(now(volume))
	}
	for old, volume := range renamed {
		if earlier.IsBackedUp(old) {
			delete(r.Identity, inventoryfile.BackupKey(old))
			r.markBackedUp(volume)
		}
	}
	r.GivenAway, r.Received, r.Backups, r.CloudInit = earlier.GivenAway, earlier.Received, earlier.Backups, earlier.CloudInit
	r.DeletedSnapshots, r.EarlierVMGenIDs, r.System = earlier.DeletedSnapshots, earlier.EarlierVMGenIDs, earlier.System
}

// maxRemembered bounds the lists in the record of a guest with scheduled snapshots or rollbacks.
const maxRemembered = 32

// remember returns a list of what has ended, with one more value.
func remember(all []string, value string) []string {
	if !slices.Contains(all, value) {
		all = append(all, value)
	}
	return all[max(0, len(all)-maxRemembered):]
}

func without(all []string, value string) []string {
	return slices.DeleteFunc(all, func(other string) bool { return other == value })
}

func (r *Record) noteVMGenID(old, now string) {
	if old != "" && now != "" && old != now {
		r.EarlierVMGenIDs = remember(without(r.EarlierVMGenIDs, now), old)
	}
}

// noteEnds notes the snapshots that an edit deletes, and the saved memory that it resumes or discards.
func (r *Record) noteEnds(before, after Summary) {
	for _, name := range slices.Sorted(maps.Keys(before.snapshots)) {
		if after.snapshots[name] == "" {
			r.DeletedSnapshots = remember(r.DeletedSnapshots, before.snapshots[name])
		}
	}
	if before.memory == after.memory {
		return
	}
	if r.ResumedMemory = without(r.ResumedMemory, after.memory); before.memory != "" {
		r.ResumedMemory = remember(r.ResumedMemory, before.memory)
	}
}

func (r *Record) noteVolumes(vmid uint32, before, after Summary) {
	for volume := range before.Volumes {
		// A pending volume goes with its change, and the agent then lists it as unused.
		if _, stays := after.Volumes[volume]; !stays && !before.Pending[volume] {
			r.Drop(volume)
		}
	}
	for volume, now := range after.Volumes {
		was := before.Volumes[volume]
		known, isKnown := r.Volumes[volume]
		if reflect.DeepEqual(was, now) || !isKnown && NamedAfter(volume) != vmid { // who owns that is for the agent to find out
			continue
		}
		if now.Listed != was.Listed && now.Listed != 0 {
			known.Listed, known.Bytes = now.Listed, now.Listed
		}
		if known.Current, known.Attached = now.Current, now.Attached; now.Attached {
			r.TakeBack(volume)
		}
		if now.Shifted != nil && !reflect.DeepEqual(now.Shifted, was.Shifted) {
			known.Shifted = now.Shifted
		}
		r.Volumes[volume] = known
	}
}

// TakeOut notes that a volume is listed as unused only because the operator has removed its line.
func (r *Record) TakeOut(volume string) { r.TakenOut = append(without(r.TakenOut, volume), volume) }

// TakeBack reverses TakeOut.
func (r *Record) TakeBack(volume string) { r.TakenOut = without(r.TakenOut, volume) }

// Drop forgets a volume.
func (r *Record) Drop(volume string) {
	delete(r.Volumes, volume)
	delete(r.Identity, inventoryfile.BackupKey(volume))
	r.TakeBack(volume)
	for _, successors := range []map[string]string{r.Replaced, r.ReusedNames} {
		maps.DeleteFunc(successors, func(_, successor string) bool { return successor == volume })
	}
	r.Unbind(volume)
}

// Unbind keeps requests for a new volume from getting this one.
func (r *Record) Unbind(volume string) {
	for _, values := range []map[string]string{r.Drives, r.Made} {
		maps.DeleteFunc(values, func(_, value string) bool { return VolumeOf(value) == volume })
	}
}

// Earlier returns the values that a request for a new volume on a storage may mean under a
// key, best first.
func (r Record) Earlier(key, storage string) (values []string) {
	if made := r.Made[MadeKey(key, storage)]; made != "" {
		values = append(values, made)
	}
	if last := r.Drives[key]; strings.HasPrefix(last, storage+":") {
		values = append(values, last)
	}
	return values
}

// RestoreAddresses gives NICs without a MAC address the one that they had, unless another NIC has
// it now. It reports whether it has changed the configuration.
func (r Record) RestoreAddresses(c *guest.Config) (changed bool) {
	option := "macaddr"
	if c.Kind == layout.LXC {
		option = "hwaddr"
	}
	for _, s := range []*guest.Section{c.Main, c.Pending} {
		nics := guest.Nets(c.Kind, s)
		for _, n := range nics {
			mac := r.Identity[n.Key]
			if n.MAC != "" || mac == "" || slices.ContainsFunc(nics, func(other guest.Net) bool { return strings.EqualFold(other.MAC, mac) }) {
				continue
			}
			n.Options[option] = mac
			s.Set(n.Key, n.String())
			changed = true
		}
	}
	return changed
}
