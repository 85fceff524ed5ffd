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
