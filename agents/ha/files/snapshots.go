package files

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// WhyNoLiveMigration says what keeps a running guest from moving to a node, or to any node for "".
// It is "" if nothing does. The snapshots of a local volume can follow only by way of a replicated copy.
func WhyNoLiveMigration(tree *view.View, g layout.Guest, target string) string {
	c, _, e1 := tree.Guest(g)
	storages, e2 := tree.Storages()
	if g.Kind == layout.LXC && e1 == nil {
		return findLocalMount(c)
	}
	if e1 != nil || e2 != nil || len(c.Snapshots) == 0 {
		return ""
	}
	why := findBlockingSnapshot(c, storages, replica.Copy{})
	r, e1 := replica.Read(tree, g.VMID)
	jobs, e2 := replica.ReadJobs(tree)
	if e1 != nil || e2 != nil { // no node is known to have a copy
		return why
	}
	for _, j := range jobs.Of(g.VMID, g.Node, r) {
		if own := r.Copies[j.Target]; why != "" && j.Remove == "" && own.IsComplete() && cmp.Or(target, j.Target) == j.Target {
			why = findBlockingSnapshot(c, storages, own)
		}
	}
	return why
}

// findLocalMount names a path of the node that a container has mounted.
func findLocalMount(c *guest.Config) string {
	if keys := guestkit.LocalMounts(c.Main); keys != nil {
		return fmt.Sprintf("it cannot migrate, because %s is a path on its node; set shared=1 for it if all nodes have that path", keys[0])
	}
	return ""
}

// findBlockingSnapshot judges the migration to a node that has a copy, which may be empty.
func findBlockingSnapshot(c *guest.Config, storages *section.Document, own replica.Copy) string {
	for _, name := range slices.Sorted(maps.Keys(c.Snapshots)) {
		for _, v := range guest.Volumes(c.Kind, c.Snapshots[name]) {
			if v.IsCDROM() || schema.IsTrue(v.Options["shared"], false) || !holding.IsLocal(v.Volume, storages) {
				continue
			}
			isAttached := slices.ContainsFunc(guest.Volumes(c.Kind, c.Main), func(now guest.Volume) bool { return now.Volume == v.Volume })
			var reason string
			switch d := own.DiskOf(v.Volume); {
			case !isAttached && own.IsComplete() && travelsWithSnapshots(v, storages):
				continue
			case isAttached && v.Bus == "tpmstate":
				reason = "and a running TPM cannot take it along"
			case d.Volume == "":
				reason = "and no replicated copy that could take it"
			case !d.CanGetSnapshots(c):
				reason = "which its replicated copy cannot take"
			default:
				continue
			}
			return fmt.Sprintf("it cannot migrate while it runs, because its local disk %s has the snapshot '%s', %s; delete its snapshots, or relocate it", v.Key, name, reason)
		}
	}
	return ""
}

// travelsWithSnapshots reports whether a volume that no guest has open can be sent whole.
func travelsWithSnapshots(v guest.Volume, storages *section.Document) bool {
	id, _, _ := v.Storage()
	s, found := storages.Section(id)
	return strings.HasSuffix(v.Volume, ".qcow2") || found && (s.Type == "zfspool" || s.Type == "btrfs")
}
