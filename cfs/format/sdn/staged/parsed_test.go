package staged

import (
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

func TestParsedConfigurationsFollowTheirFiles(t *testing.T) {
	files := fstest.MapFS{}
	v := view.New(files)
	for _, zone := range []string{"red", "blue"} {
		files[sdn.ZonesFile] = &fstest.MapFile{Data: []byte("simple: " + zone + "\n")}
		files[sdn.VNetsFile] = &fstest.MapFile{Data: []byte("vnet: lan\n\tzone " + zone + "\n")}
		files[sdn.RunningFile] = &fstest.MapFile{Data: []byte(`{"zones": {"ids": {"` + zone + `": {"type": "simple"}}},
			"vnets": {"ids": {"lan": {"type": "vnet", "zone": "` + zone + `"}}}}`)}
		for name, read := range map[string]func(*view.View) (*sdn.Config, error){"Applied": Applied, "SavedVNets": SavedVNets} {
			c, err := read(v)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			vnet, _ := c.VNet("lan")
			if got, _ := c.Zone(vnet.Zone); got.ID != zone {
				t.Errorf("%s has the VNet in zone %q, want %q", name, got.ID, zone)
			}
		}
	}
	files[sdn.RunningFile] = &fstest.MapFile{Data: []byte("{")}
	for range 2 {
		if _, err := Applied(v); err == nil {
			t.Error("Applied accepted a damaged file, want an error")
		}
	}
}
