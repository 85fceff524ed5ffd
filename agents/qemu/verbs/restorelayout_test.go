package verbs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"etcpve/agents/kit/pcilayout"
	"etcpve/agents/qemu/archive/vma"
)

func TestABackupWithoutASignOfItsLayoutKeepsThatOfItsOwnVM(t *testing.T) {
	n := newNode(t)
	const config = "machine: q35\nsmbios1: uuid=11111111-2222-4333-8444-555555555555\n"
	path := filepath.Join(t.TempDir(), "a.vma")
	f, err := os.Create(path)
	n.must(err)
	defer f.Close()
	standardUUID := [16]byte{6: 0x40, 8: 0x80}
	w, err := vma.Create(f, standardUUID, time.Now(), map[string]string{"qemu-server.conf": config}, nil)
	n.must(err)
	n.must(w.Close())

	for _, c := range []struct {
		vmid           uint32
		replaced, want string
	}{
		{100, "uuid=11111111-2222-4333-8444-555555555555", pcilayout.Legacy},
		{101, "uuid=99999999-2222-4333-8444-555555555555", pcilayout.Proxmox},
		{102, "", pcilayout.Proxmox},
	} {
		if c.replaced != "" {
			n.do(Create, c.vmid, "smbios1", c.replaced)
			n.must(pcilayout.Assign(t.Context(), n.Tree, c.vmid, pcilayout.Legacy))
		}
		n.do(Restore, c.vmid, "archive", path, "force", "1", "allow-identity-mismatch", "1")
		restored, err := n.Load(t.Context(), c.vmid)
		n.must(err)
		if got, err := pcilayout.Of(n.Tree, c.vmid, restored.Main.Get(pcilayout.Key)); got != c.want {
			t.Errorf("VM %d has the layout %q (%v), want %s", c.vmid, got, err, c.want)
		}
	}
}
