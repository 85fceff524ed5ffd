package job

import (
	"strings"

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
		all = append(all, guest.Volume{Kind: kind, Key: key, Bus: "unused", Volume: strings.TrimPrefix(s.Get(key), "file=")})
	}
	return all
}
