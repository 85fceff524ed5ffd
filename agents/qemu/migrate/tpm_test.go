package migrate

import (
	"testing"

	"etcpve/agents/qemu/verbs"
	"etcpve/agents/storage"
	"etcpve/fixtures/tpmguest"
)

func TestATPMInQcow2Migrates(t *testing.T) {
	for _, id := range []string{"local", "shared"} {
		t.Run(id, func(t *testing.T) {
			c, g := newCluster(t), tpmguest.New(t)
			volume, err := c.place(1).Catalog.Alloc(t.Context(), id, storage.Request{VMID: 100, Format: "qcow2", Bytes: 4 << 20})
			c.must(err)
			c.vm("args: "+g.Args, "tpmstate0: "+volume.String()+",version=v2.0")
			c.do(1, verbs.Start)
			g.Store("on n1")
			c.do(1, Migrate, "target", "n2", "online", "1", "with-local-disks", "1")
			g.Expect("on n1")
			g.Store("on n2")
			c.do(2, verbs.Suspend) // the guest sends no command on n1, so only the arrival fills the volume there
			c.do(2, Migrate, "target", "n1", "online", "1", "with-local-disks", "1")
			c.do(1, verbs.Stop)
			c.do(1, Migrate, "target", "n2")
			c.here(2, "tpmstate0: "+volume.String())
			c.do(2, verbs.Start)
			g.Expect("on n2")
		})
	}
}
