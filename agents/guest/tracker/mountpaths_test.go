package tracker

import (
	"testing"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestARequestGetsTheVolumeWithItsMountPath(t *testing.T) {
	const data, logs = "sa:100/vm-100-disk-1.raw", "sa:100/vm-100-disk-2.raw"
	current, _ := guest.Parse(layout.LXC, 100, "mp0: "+data+",mp=/data,size=1G\nmp1: "+logs+",mp=/logs,size=1G\n")
	record := inventory.Record{Drives: map[string]string{}}
	record.Made = map[string]string{"mp0 sa": data + ",mp=/data", "mp1 sa": logs + ",mp=/logs"}
	for text, want := range map[string][2]string{
		"mp0: sa:1,mp=/logs\n":                                        {logs, ""},
		"mp0: sa:1,mp=/logs\nmp1: sa:1,mp=/data\n":                    {logs, data},
		"mp0: sa:1,mp=/new\nmp1: sa:1,mp=/data\nmp2: sa:1,mp=/logs\n": {"sa:1", data},
		"mp0: sa:1,mp=/renamed\nmp1: sa:1,mp=/logs\n":                 {data, logs},
	} {
		file, _ := guest.Parse(layout.LXC, 100, text)
		s := Predict(file, current, record)
		if got := [2]string{inventory.VolumeOf(s.Get("mp0")), inventory.VolumeOf(s.Get("mp1"))}; got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
