package placement

import (
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func TestAnOlderNodeTakesNoVMWhoseAddressesWouldChange(t *testing.T) {
	const (
		members   = `{"nodename":"n1","protocol":1,"nodelist":{"n2":{"id":2,"online":1},"n3":{"id":3,"online":1,"protocol":1}}}`
		oldRecord = `{"identity":{"guest":"A"}}`
		newRecord = `{"identity":{"guest":"A"},"pci-layout":"proxmox"}`
	)
	for _, c := range []struct {
		config, record, node string
		isRefused            bool
	}{
		{"machine: q35", newRecord, "n2", true}, {"machine: q35\npci-layout: proxmox", oldRecord, "n2", true},
		{"machine: q35", newRecord, "n3", false}, {"machine: q35", oldRecord, "n2", false}, {"machine: pc", newRecord, "n2", false},
	} {
		g := layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}
		needs, err := ReadNeeds(view.New(fstest.MapFS{g.Path(): {Data: []byte(c.config + "\n")},
			".members": {Data: []byte(members)}, "priv/inventory/100": {Data: []byte(c.record)}}), g)
		if got := Check(needs, c.node, Node{}, Recovery).Obstacle(); err != nil || (got != "") != c.isRefused {
			t.Errorf("%+v: got the obstacle %q, %v", c, got, err)
		}
	}
}
