package conf

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/tunnel"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/layout"
)

// strayWarning is what the status says of a stray: a guest that runs on a node whose
// configuration was moved, renamed or removed.
const strayWarning = "it runs without a configuration: put that back to stop or to migrate it"

// ReportStray makes the report of a guest that runs, and has no configuration, one that is published.
func ReportStray(r *reconcile.Report) {
	r.Content = []byte{}
	r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: strayWarning})
}

// owners finds the guests for which the volumes of a configuration were made.
var owners = regexp.MustCompile(`[:/](?:vm|subvol)-(\d+)-`)

// strayOf says where a guest still runs that has this one's VMID or volumes; "" if nowhere.
// To start it would be to have two write to one disk. A node that is not online counts as dead,
// as it is where its guests are moved by hand.
func (f Files) strayOf(vmid uint32, text []byte) string {
	vmids := map[uint32]bool{vmid: true}
	for _, m := range owners.FindAllSubmatch(text, -1) {
		if owner, ok := layout.ParseVMID(string(m[1])); ok {
			vmids[owner] = true
		}
	}
	members, _ := tunnel.ReadMembers(f.Tree) // a plain directory has none
	nodes := []string{f.Node}
	for name, n := range members.Nodes {
		if n.Online && name != f.Node {
			nodes = append(nodes, name)
		}
	}
	slices.Sort(nodes)
	for _, id := range slices.Sorted(maps.Keys(vmids)) {
		for _, node := range nodes {
			if g := (layout.Guest{VMID: id, Node: node, Kind: f.Kind}); f.strays(g) {
				return fmt.Sprintf("guest %d still runs on node %s: put %s back to stop or to migrate it", id, node, g.Path())
			}
		}
	}
	return ""
}

func (f Files) strays(g layout.Guest) bool {
	said := reconcile.Read(f.Tree, g.Path())
	switch said.Value("guest") {
	case "", "stopped", "crashed":
		return false
	}
	if _, err := os.Stat(filepath.Join(f.Tree, g.Path())); err == nil {
		return false
	}
	if slices.Contains(said.Values("warning"), strayWarning) {
		return true
	}
	// Its agent has not seen that yet, or has ended. If HA has taken the guest, it has fenced that node.
	text, _ := os.ReadFile(filepath.Join(f.Tree, resources.File)) // without it there are no services
	return !resources.Parse(string(text)).Managed(resources.ID(g.Kind, g.VMID))
}
