package autosnap

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestAJobDeletesOnlyItsOwnSnapshots(t *testing.T) {
	text := "memory: 16\n\n[manual]\nsnaptime: 1\n\n[auto_19700101_000002" + suffix("other") + "]\nsnaptime: 2\n"
	name := func(hour int64) string {
		return "auto_" + time.Unix(hour*3600, 0).UTC().Format("20060102_150405") + suffix("own")
	}
	for _, hour := range []int64{1, 2, 25, 26, 27} {
		text += fmt.Sprintf("\n[%s]\nsnaptime: %d\n", name(hour), hour*3600)
	}
	c, _ := guest.Parse(layout.QEMU, 100, text)
	for rule, want := range map[string][]string{"": nil, "keep-last=2,keep-daily=1": {name(25), name(1)}, "keep-last=4": {name(1)}} {
		keep, err := storage.ParseRetention(rule)
		if got := Expired(c, "own", keep, time.UTC); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %v, %v; want %v", rule, got, err, want)
		}
	}
}
