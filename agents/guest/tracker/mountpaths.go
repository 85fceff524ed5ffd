package tracker

import (
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
)

// followMountPaths gives each request for a mount point the recorded volume with its path, by exchanging
// keys in the record. A file that is generated from a list numbers its mount points afresh.
func followMountPaths(c *guest.Config, r *inventory.Record) {
	named := inventory.Summarize(c).Volumes
	for _, request := range guest.Volumes(c.Kind, c.Main) {
		if _, _, isNew := guest.NewVolume(request.Volume); !isNew || request.Options["mp"] == "" {
			continue
		}
		keys := append([]string{request.Key}, slices.Sorted(maps.Keys(r.Drives))...)
		i := slices.IndexFunc(keys, func(key string) bool {
			old, err := guest.ParseVolume(c.Kind, key, r.Drives[key])
			return err == nil && old.Options["mp"] == request.Options["mp"] && inventory.NamedAfter(old.Volume) == c.VMID && !named[old.Volume].Current
		})
		if i > 0 {
			r.Drives, r.Made = exchangeKeys(r.Drives, request.Key, keys[i]), exchangeKeys(r.Made, request.Key, keys[i])
		}
	}
}

// exchangeKeys returns Record.Drives or Record.Made with the values of two drives exchanged.
func exchangeKeys(values map[string]string, a, b string) map[string]string {
	exchanged := map[string]string{}
	for name, value := range values {
		switch key, _, _ := strings.Cut(name, " "); key {
		case a:
			name = b + name[len(a):]
		case b:
			name = a + name[len(b):]
		}
		exchanged[name] = value
	}
	return exchanged
}
