package job

import (
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/inventory"
	"etcpve/cfs/format/guest"
)

// A Rebinding is a request for a new volume under a key that has had one.
type Rebinding struct {
	Section *guest.Section
	Wish    Wish
	Storage string // that is asked for
	Earlier guest.Volume
}

// Rebindable returns the requests of a configuration that mean a volume in the guest's record. A
// volume that the file names elsewhere, even as unused, is not meant: whoever wrote the request saw it.
func Rebindable(c *guest.Config, r inventory.Record) (all []Rebinding) {
	var named map[string]inventory.Volume
	for _, s := range []*guest.Section{c.Main, c.Pending} {
		for _, key := range slices.Sorted(maps.Keys(VolumeRequests(c.Kind, s))) {
			w, err := ParseWish(c.Kind, key, s.Get(key))
			if err != nil || !w.isNew() && !w.asksCloudInit() {
				continue
			}
			if named == nil {
				named = inventory.Summarize(c).Volumes
			}
			id, _, _ := strings.Cut(w.Volume.Volume, ":")
			for _, value := range r.Earlier(key, id) {
				old, err := guest.ParseVolume(c.Kind, key, value)
				if err == nil && old.IsCloudInit() == w.asksCloudInit() && !named[old.Volume].Current {
					all = append(all, Rebinding{s, w, id, old})
					break
				}
			}
		}
	}
	return all
}
