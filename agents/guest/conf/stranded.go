package conf

import (
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/guest"
)

// ReattachStranded gives a guest that returns to a node its stranded drives, as unused volumes where their
// key is taken. It may be repeated.
func ReattachStranded(c *guest.Config, r replica.Record, node string) error {
	stranded := r.Stranded(node)
	for _, key := range slices.Sorted(maps.Keys(stranded)) {
		d := stranded[key]
		switch {
		case slices.ContainsFunc(guest.Volumes(c.Kind, c.Main), func(v guest.Volume) bool { return v.Volume == d.Volume }):
		case c.Main.Has(key) || strings.HasPrefix(key, "unused"):
			if err := guestkit.AddUnused(c.Main, d.Volume); err != nil {
				return err
			}
		default:
			c.Main.Set(key, d.Line)
		}
	}
	return nil
}
