package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/report"
	"etcpve/cfs/join"
	"etcpve/cfs/layout"
	"etcpve/cfs/status"
)

// A guest whose file stays behind when its node joins keeps running. The node's agent would take
// it for the cluster's guest with that VMID, and migrate it into that guest's place.

// runningGuests returns the identities of the guests that run on this node, by VMID. A guest's status
// overrides its holder record, because that record cannot be updated without quorum.
func (c *Cluster) runningGuests() map[uint32]string {
	running := map[uint32]string{}
	records, _ := holding.All(c.config.Tree.FS()) // the tree in memory has no read errors
	for vmid, r := range records {
		if r.IsHeldBy(c.config.Node) && r.Runs() {
			running[vmid] = c.identityOf(vmid)
		}
	}
	for _, v := range c.config.Store.Own(status.Document) {
		g, isGuest := layout.GuestOf(v.Key)
		switch state := report.GuestState(v.Data); {
		case !isGuest || g.Node != c.config.Node || state == "":
		case state == "stopped", state == "crashed":
			delete(running, g.VMID)
		default:
			running[g.VMID] = c.identityOf(g.VMID)
		}
	}
	return running
}

// identityOf returns "" for a guest that has no identity.
func (c *Cluster) identityOf(vmid uint32) string {
	record, _ := c.config.Tree.Lookup(inventoryfile.Path(vmid))
	return inventoryfile.ID(record.Data)
}

// checkGuests refuses a node that runs a guest whose VMID the cluster has on another node, or for another guest.
func (c *Cluster) checkGuests(r join.Request) error {
	var taken []string
	for _, vmid := range slices.Sorted(maps.Keys(r.Running)) {
		g, exists := c.config.Tree.Guest(vmid)
		theirs, ours := r.Running[vmid], c.identityOf(vmid)
		isAnother := theirs != "" && ours != "" && theirs != ours
		if exists && (g.Node != r.Node || isAnother) {
			taken = append(taken, fmt.Sprintf("%d (node %s)", vmid, g.Node))
		}
	}
	if taken == nil {
		return nil
	}
	return fmt.Errorf("it runs guests whose VMIDs are in use in the cluster: %s; stop them first, and back them up if you need them", strings.Join(taken, ", "))
}
