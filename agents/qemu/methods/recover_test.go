package methods

import (
	"fmt"
	"log/slog"
	"testing"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/host"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
	"etcpve/fixtures/mounted"
	"etcpve/plugins/storage/dir"
)

// withLostNodes serves n1 of a cluster whose n2 is offline, and whose n4 has been removed.
func withLostNodes(t *testing.T) (*resttest.Tree, *resttest.Server) {
	t.Helper()
	nodes := mounted.Cluster(t, 3)
	nodes[1].Stop()
	nodes[0].AwaitOnline(t, 2)
	tree := resttest.In(t, nodes[0].Dir)
	tree.Put("storage.cfg", fmt.Sprintf("dir: local\n\tpath %s\n\tcontent images\n\ndir: nas\n\tpath %s\n\tcontent images\n\tshared 1\n", t.TempDir(), t.TempDir()))
	tree.Put("nodes/n1/qemu-server/100.conf", "cores: 1\n")
	catalog := storage.Catalog{Tree: tree.Mount, Node: "n1", Run: host.System{}, Locks: t.TempDir(), Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
	return tree, tree.Serve(Table(guests.Domain{Tree: tree.Mount, Node: "n1", Storages: catalog, Log: slog.New(slog.DiscardHandler)}, t.TempDir()))
}

func TestRecoveryAsksForANewCloudInitDrive(t *testing.T) {
	tree, server := withLostNodes(t)
	tree.Put("nodes/n2/qemu-server/200.conf", "ide2: local:200/vm-200-cloudinit.qcow2,media=cdrom\nscsi0: nas:200/vm-200-disk-0.raw\n")
	tree.Put("nodes/n2/qemu-server/201.conf", "ide2: local:201/vm-201-cloudinit.qcow2,media=cdrom\nscsi0: local:201/vm-201-disk-0.raw\n")
	tree.Put("nodes/n4/qemu-server/300.conf", "ide2: nas:300/vm-300-cloudinit.qcow2,media=cdrom\n")
	tree.Put("nodes/n2/qemu-server/202.conf", "scsi0: nas:202/vm-202-disk-0.raw\nunused0: local:202/vm-202-disk-0.raw\n")
	server.Want([][3]string{
		{"POST /etcpve/nodes/n2/qemu/202/recover target=n1&fenced=1", `null}`, ""},
		{"POST /etcpve/nodes/n2/qemu/200/recover target=n1&fenced=1", `null}`, ""},
		{"POST /etcpve/nodes/n2/qemu/201/recover target=n1&fenced=1", `null,"message":"VM 201 has volumes that only node 'n2' can read (local:201/vm-201-disk-0.raw);`, ""},
		{"POST /etcpve/nodes/n4/qemu/300/recover target=n1&fenced=1", `null}`, ""},
	})
	for vmid, want := range map[string]string{
		"200": "ide2: local:cloudinit,format=qcow2\nscsi0: nas:200/vm-200-disk-0.raw\n",
		"202": "scsi0: nas:202/vm-202-disk-0.raw\nunused0: local:202/vm-202-disk-0.raw\n",
		"300": "ide2: nas:300/vm-300-cloudinit.qcow2,media=cdrom\n",
	} {
		if got := tree.Read("nodes/n1/qemu-server/" + vmid + ".conf"); got != want {
			t.Errorf("VM %s: got %q, want %q", vmid, got, want)
		}
	}
}

func TestOnlyAGuestOfARemovedNodeIsDiscarded(t *testing.T) {
	tree, server := withLostNodes(t)
	tree.Put("nodes/n2/qemu-server/200.conf", "cores: 1\n")
	tree.Put("nodes/n4/qemu-server/300.conf", "cores: 1\n")
	tree.Put("nodes/n4/qemu-server/301.conf", "protection: 1\n")
	server.Want([][3]string{
		{"DELETE /etcpve/nodes/n1/qemu/100", `null,"message":"node 'n1' is a member`, ""},
		{"DELETE /etcpve/nodes/n2/qemu/200", `null,"message":"node 'n2' is a member`, ""},
		{"DELETE /etcpve/nodes/n4/qemu/301", `null,"message":"can't remove VM 301 - protection`, ""},
		{"DELETE /etcpve/nodes/n4/qemu/300", `null}`, `null,"message":"Permission check failed`},
		{"DELETE /etcpve/nodes/n4/qemu/300", `null,"message":"Configuration file 'nodes/n4/qemu-server/300.conf' does not exist`, ""},
	})
}
