package replica

import (
	"cmp"
	"maps"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// SnapshotsOf returns the snaptime of each snapshot of a guest that includes a volume.
func SnapshotsOf(c *guest.Config, volume string) map[string]int64 {
	times := map[string]int64{}
	for name, s := range c.Snapshots {
		if _, found := driveOf(c, s, volume); found {
			times[name] = int64(s.Int(c.Kind, "snaptime"))
		}
	}
	return times
}

// OldestFirst returns the names of snapshots in the order of their times.
func OldestFirst(times map[string]int64) []string {
	return slices.SortedFunc(maps.Keys(times), func(a, b string) int { return cmp.Or(cmp.Compare(times[a], times[b]), cmp.Compare(a, b)) })
}

func driveOf(c *guest.Config, s *guest.Section, volume string) (guest.Volume, bool) {
	for _, v := range guest.Volumes(c.Kind, s) {
		if v.Volume == volume && !v.IsCDROM() {
			return v, true
		}
	}
	return guest.Volume{}, false
}

// DiskOf returns the disk of the copy that was made from a volume; the zero Disk if there is none.
func (c Copy) DiskOf(source string) Disk {
	for _, d := range c.Disks {
		if d.Source == source {
			return d
		}
	}
	return Disk{}
}

// IsStreamed reports whether the volume came as snapshot streams, which include the guest's snapshots.
func (d Disk) IsStreamed() bool { return len(d.Snapshots) > 0 }

// HasSnapshots reports whether the volume has all snapshots that a guest has of its source.
func (d Disk) HasSnapshots(c *guest.Config) bool {
	return d.IsStreamed() || d.Source != "" && maps.Equal(d.Carried, SnapshotsOf(c, d.Source))
}

// CanGetSnapshots reports whether a migration can give the volume the snapshots that it lacks. It cannot
// hold one that is larger than itself, as after a rollback to the time before a resize.
func (d Disk) CanGetSnapshots(c *guest.Config) bool {
	if d.HasSnapshots(c) {
		return true
	}
	sizeIn := func(s *guest.Section) int64 {
		v, _ := driveOf(c, s, d.Source)
		size, _ := schema.ParseSize(v.Options["size"]) // the run checks a snapshot whose size is not known
		return size
	}
	for _, s := range c.Snapshots {
		if sizeIn(s) > max(d.Size, sizeIn(c.Main)) {
			return false
		}
	}
	return d.TakesSnapshots
}
