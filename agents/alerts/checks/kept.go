package checks

import (
	"slices"
	"strings"

	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// keptVolumes returns the volumes that replication has left on this node for the operator to delete.
func (o Options) keptVolumes() (all []string) {
	tree := view.Of(o.Tree)
	names, _ := tree.List(replica.Dir) // the replication agent reports records that cannot be read
	for _, name := range names {
		if vmid, ok := layout.ParseVMID(name); ok {
			r, _ := replica.Read(tree, vmid)
			all = append(all, r.Kept[o.Node]...)
		}
	}
	return all
}

// describeKept is the end of the text about a full storage that has kept volumes, and else "".
func describeKept(kept []string, storageID string) string {
	kept = slices.DeleteFunc(slices.Clone(kept), func(volume string) bool { return !strings.HasPrefix(volume, storageID+":") })
	if len(kept) == 0 {
		return ""
	}
	return "; replication has kept " + firstOf(kept) + ", which 'pvesr copies' lists and 'pvesm free' deletes"
}
