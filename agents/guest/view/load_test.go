package view

import (
	"fmt"
	"testing"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

func TestAGuestShowsEachChange(t *testing.T) {
	n := Node{Tree: pvefs.At(mounted.Node(t, "n1")), Name: "n1", Kind: layout.QEMU}
	const disk = "local:100/vm-100-disk-0.raw"
	save := func(name, text string) func() error { return func() error { return n.Tree.Save(name, []byte(text)) } }
	for _, step := range []struct {
		change func() error
		want   string
	}{
		{save(n.Path(100), "name: a\nscsi0: "+disk+",size=2K\n"), "a 2048"},
		{save(n.Path(100), "name: b\nscsi0: "+disk+",size=2K\n"), "b 2048"},
		{func() error {
			return inventory.Update(t.Context(), n.Tree, 100, func(r *inventory.Record) { r.Volumes[disk] = inventory.Volume{Bytes: 1024} })
		}, "b 1024"},
	} {
		if err := step.change(); err != nil {
			t.Fatal(err)
		}
		g, err := n.LoadRunning(100)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(g.Title(), " ", g.BootDisk()); got != step.want {
			t.Errorf("got %q, want %q", got, step.want)
		}
	}
}
