package guest

import (
	"maps"
	"slices"
	"testing"

	"etcpve/fixtures/generated"
)

func TestManualHasTheKeys(t *testing.T) {
	vmKeys := maps.Clone(qemuTable)
	for key, rule := range vmKeys {
		if rule.Format.Keys["aio"] == diskKeys["aio"] {
			drive := *rule
			drive.Format.Keys = rule.Format.Keys.Without(slices.Collect(maps.Keys(diskKeys))...)
			drive.Description += " It takes the OPTIONS OF DRIVES, and these:"
			vmKeys[key] = &drive
		}
	}
	generated.ManPart(t, "qm.conf.5", "keys", generated.KeyList(vmKeys))
	generated.ManPart(t, "qm.conf.5", "drive options", generated.KeyList(diskKeys))
	generated.ManPart(t, "pct.conf.5", "keys", generated.KeyList(lxcTable))
}

func BenchmarkCheck(b *testing.B) {
	b.SetBytes(int64(len(vm)))
	for b.Loop() {
		Check("qemu", 100, vm)
	}
}
