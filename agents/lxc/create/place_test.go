package create

import (
	"maps"
	"testing"

	"etcpve/cfs/format/schema"
)

func TestTheDefaultStorageCountsOnlyWhereAVolumeNeedsIt(t *testing.T) {
	for _, c := range []struct{ given, want schema.Values }{
		{schema.Values{"storage": "local", "rootfs": "fast:1", "mp0": "2,mp=/a"}, schema.Values{"rootfs": "fast:1", "mp0": "local:2,mp=/a"}},
		{schema.Values{"storage": "local"}, schema.Values{"storage": "local"}},
		{schema.Values{"storage": "local", "rootfs": "fast:1", "restore": "1"}, schema.Values{"storage": "local", "rootfs": "fast:1", "restore": "1"}},
	} {
		if placeVolumes(c.given); !maps.Equal(c.given, c.want) {
			t.Errorf("got %v, want %v", c.given, c.want)
		}
	}
}
