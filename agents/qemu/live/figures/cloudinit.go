package figures

import (
	"maps"
	"slices"

	"etcpve/agents/guest/view"
	"etcpve/agents/qemu/prepare/cloudinit"
	"etcpve/cfs/format/guest"
)

// CloudInit returns the settings for cloud-init as the drive has them, with what it does
// not have yet. noted is the inventory's record of the drive.
func CloudInit(v view.Guest, noted map[string]string) (all []view.Entry) {
	held, wanted := guest.NewSection(), v.Wanted()
	for key, value := range cloudinit.OnDrive(v.Config, noted) {
		held.Set(key, value)
	}
	keys := map[string]bool{}
	for _, key := range append(held.Keys(), wanted.Keys()...) {
		keys[key] = cloudinit.Is(key)
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if !keys[key] {
			continue
		}
		e := view.Entry{Key: key, Value: view.Value(held, key), HasOld: held.Has(key)}
		switch {
		case !wanted.Has(key):
			e.Removal = 1
		case held.Get(key) != wanted.Get(key):
			e.New, e.HasNew = view.Value(wanted, key), true
		}
		all = append(all, e)
	}
	return all
}
