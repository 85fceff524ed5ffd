package job

import (
	"context"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// VolumesOf are all volumes that a configuration names.
func VolumesOf(c *guest.Config) map[string]bool {
	sections := []*guest.Section{c.Main, c.Pending}
	for _, s := range c.Snapshots {
		sections = append(sections, s)
	}
	return VolumesIn(c.Kind, sections...)
}

// VolumesIn are all volumes that parts of a configuration name.
func VolumesIn(kind layout.Kind, sections ...*guest.Section) map[string]bool {
	all := map[string]bool{}
	for _, s := range sections {
		for _, v := range Owned(kind, s) {
			all[v.Volume] = true
		}
		if state := s.Get("vmstate"); state != "" {
			all[state] = true
		}
	}
	return all
}

// Owned are the volumes of a section that are on a storage, used or not.
func Owned(kind layout.Kind, s *guest.Section) (all []guest.Volume) {
	for _, v := range guest.Volumes(kind, s) {
		if _, _, ok := v.Storage(); ok {
			all = append(all, v)
		}
	}
	for _, key := range s.Series("unused") {
		all = append(all, guest.Volume{Kind: kind, Key: key, Bus: "unused", Volume: guest.BareVolume(s.Get(key))})
	}
	return all
}

// ReservedNames returns the file names that a guest's configuration has on a storage, apart from that of
// the drive which is being replaced. If such a volume is missing, a new one must not take its place.
func (j Job) ReservedNames(ctx context.Context, vmid uint32, storageID, replacedKey string) (names []string) {
	c, err := j.Load(ctx, vmid)
	if err != nil {
		return nil // without a configuration, no line can get the wrong volume
	}
	c = c.Clone()
	c.Main.Delete(replacedKey)
	for volume := range VolumesOf(c) {
		if at, err := j.Catalog.Locate(volume); err == nil && at.ID.Storage == storageID {
			names = append(names, at.Volume.File)
		}
	}
	return names
}
