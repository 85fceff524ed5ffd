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

// whyStray says where a guest still runs that has this one's VMID or volumes; "" if nowhere.
// To start it would be to have two write to one disk.
func (f Files) whyStray(vmid uint32, text []byte) string {
	vmids := []uint32{vmid}
	for _, m := range owners.FindAllSubmatch(text, -1) {
		if owner, ok := layout.ParseVMID(string(m[1])); ok && !slices.Contains(vmids, owner) {
			vmids = append(vmids, owner)
		}
	}
	if err := f.stray(f.mayStray, vmids...); err != nil {
		return err.Error()
	}
	return ""
}

// stray asks of each node whether it has a stray with one of some VMIDs. A node that is not
// online counts as dead, as it is where its guests are moved by hand.
func (f Files) stray(is func(layout.Guest) bool, vmids ...uint32) error {
	members, _ := tunnel.ReadMembers(f.Tree) // a plain directory has none
	nodes := []string{f.Node}
	for _, name := range slices.Sorted(maps.Keys(members.Nodes)) {
		if members.Nodes[name].Online && name != f.Node {
			nodes = append(nodes, name)
		}
	}
	for _, vmid := range vmids {
		for _, node := range nodes {
			if g := (layout.Guest{VMID: vmid, Node: node, Kind: f.Kind}); is(g) {
				return fmt.Errorf("guest %d still runs on node %s: put %s back to stop or to migrate it", vmid, node, g.Path())
			}
		}
	}
	return nil
}

// strays reports whether the agent of a guest says that it is a stray.
func (f Files) strays(g layout.Guest) bool {
	return slices.Contains(reconcile.Read(f.Tree, g.Path()).Values("warning"), strayWarning)
}

// mayStray is true, too, where the agent has not seen yet that the file is gone, or has ended.
func (f Files) mayStray(g layout.Guest) bool {
	switch reconcile.Read(f.Tree, g.Path()).Value("guest") {
	case "", "stopped", "crashed":
		return false
	}
	if _, err := os.Stat(filepath.Join(f.Tree, g.Path())); err == nil {
		return false
	}
	// HA takes a guest from a node only when it has fenced that.
	services, _ := os.ReadFile(filepath.Join(f.Tree, resources.File)) // without it there are none
	return !resources.Parse(string(services)).Managed(resources.ID(g.Kind, g.VMID)) || f.strays(g)
}
