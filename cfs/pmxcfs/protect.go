package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/command"
	"etcpve/cfs/format"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// A protector judges the changes of one tree: the daemon's, or the stage of a transaction.
type protector struct {
	*daemon
	tree *tree.Tree
}

// protect returns why a change is refused that would be hard to undo, or "". In local mode
// everything is allowed, because that is how a node is repaired.
func (d protector) protect(c *command.Command) string {
	switch {
	case d.o.local:
	case c.Path == layout.ClusterID, c.To == layout.ClusterID:
		return d.protectClusterID(c)
	case strings.HasPrefix(c.Path, holding.Dir+"/"), strings.HasPrefix(c.To, holding.Dir+"/"):
		return d.protectHolder(c)
	case c.Op == command.Write:
		return cmp.Or(d.protectStray(c.Path), d.protectGuest(c.Path, c.Data), d.protectAccess("", c.Path, c.Data),
			d.protectReplicas(c.Path, c.Data, c.Expect))
	case c.Op == command.Rename:
		if e, ok := d.tree.Lookup(c.Path); ok && !e.Dir && c.Path != corosync.File {
			return cmp.Or(d.protectStray(c.To), protectKind(c.Path, c.To, e.Data), d.protectGuest(c.To, e.Data), d.protectAccess(c.Path, c.To, e.Data),
				d.protectReplicas(c.To, e.Data, 0))
		}
		return d.protectCluster(c.Path)
	case c.Op == command.Remove, c.Op == command.Rmdir:
		return d.protectCluster(c.Path)
	}
	return ""
}

// protectClusterID lets the cluster's identifier be written once. A copy of the tree may save the same one again.
func (d protector) protectClusterID(c *command.Command) string {
	e, exists := d.tree.Lookup(layout.ClusterID)
	id, _ := view.New(d.tree.FS()).ClusterID() // only a directory cannot be read
	switch {
	case id != "" && c.Op == command.Write && bytes.Equal(c.Data, e.Data):
	case id != "":
		return "the identifier of the cluster is read-only; to get another one, remove it in local mode (pmxcfs -l)"
	case c.Op == command.Write && !exists: // of two nodes that write one, only the first succeeds
		c.Exclusive = true
	case c.Op == command.Write:
		c.Expect = e.Version
	}
	return ""
}

// protectCluster keeps the definition of the cluster and the directories of its members.
func (d protector) protectCluster(removed string) string {
	rest, inNodes := strings.CutPrefix(removed, "nodes/")
	if removed != corosync.File && !inNodes {
		return ""
	}
	definition := d.cluster.Definition()
	if removed == corosync.File && len(definition.Nodes) > 0 {
		return "the cluster needs this file; to leave the cluster, remove it in local mode (pmxcfs -l)"
	}
	node, _, _ := strings.Cut(rest, "/")
	if _, member := definition.Node(node); member && slices.Contains(layout.Skeleton(node), removed) {
		return "node " + node + " is a member of the cluster; remove it with 'pvecm delnode' first"
	}
	return ""
}

func (d protector) protectGuest(path string, content []byte) string {
	e, _ := d.tree.Lookup(path) // a missing file has no volumes
	return d.refuseEmptying(path, e.Data, content)
}

// refuseEmptying refuses to empty the file of a guest that has volumes: a running guest would lose them all.
func (d protector) refuseEmptying(path string, old, content []byte) string {
	g, isGuest := layout.GuestOf(path)
	if !isGuest || d.o.local || !format.IsBlank(string(content)) {
		return ""
	}
	c, _ := guest.Parse(g.Kind, g.VMID, string(old))
	for _, v := range guest.Volumes(g.Kind, c.Main) {
		if !v.IsCDROM() {
			return "the file would be empty, but the guest has volumes such as " + v.Key + "; remove their lines first, or destroy the guest"
		}
	}
	return ""
}

// protectKind refuses to rename a VM's file to a container's or the other way round, if it has volumes:
// the other kind would not know their keys.
func protectKind(from, to string, content []byte) string {
	old, wasGuest := layout.GuestOf(from)
	now, isGuest := layout.GuestOf(to)
	if !wasGuest || !isGuest || old.Kind == now.Kind {
		return ""
	}
	c, _ := guest.Parse(old.Kind, old.VMID, string(content))
	if volumes := guest.Volumes(old.Kind, c.Main); len(volumes) > 0 {
		return fmt.Sprintf("a move cannot turn a VM into a container or back; a file with %s belongs in %s/", volumes[0].Key, old.Kind.Dir())
	}
	return ""
}

// protectAccess refuses to put one guest's file over another's if that changes who can reach the guest.
// from is the file that is renamed, or "".
func (d protector) protectAccess(from, path string, content []byte) string {
	g, isGuest := layout.GuestOf(path)
	if !isGuest {
		return ""
	}
	e, exists := d.tree.Lookup(path)
	if !exists {
		return ""
	}
	if err := trash.Of(view.New(d.tree.FS())).CheckReplacement(trash.Arrival{Guest: g, Config: content, From: from}, e.Data); err != nil {
		return err.Error()
	}
	return ""
}

// protectReplicas refuses an older version of a guest's replication record, which would name the wrong
// volumes as the live ones. A writer that expects another version of the file gets a conflict instead.
func (d protector) protectReplicas(path string, content []byte, expected uint64) string {
	name, inDir := strings.CutPrefix(path, attachment.ReplicationDir+"/")
	if _, isRecord := layout.ParseVMID(name); !inDir || !isRecord {
		return ""
	}
	serialOf := func(record []byte) uint64 {
		var r struct{ Serial uint64 }
		_ = json.Unmarshal(record, &r) // a damaged record has the serial 0
		return r.Serial
	}
	e, _ := d.tree.Lookup(path)
	if expected != 0 && expected != e.Version || serialOf(content) >= serialOf(e.Data) {
		return ""
	}
	return "this replication record is older than the present one; only the agents write it, see pvesr(1)"
}

// protectStray refuses a container's file under the VMID of a VM that runs without its file, and the
// other way round. No command could reach the running guest any more.
func (d protector) protectStray(path string) string {
	g, isGuest := layout.GuestOf(path)
	if !isGuest {
		return ""
	}
	record, _ := d.tree.Lookup(holding.Path(g.VMID))
	held := holding.Parse(record.Data)
	if _, exists := d.tree.Lookup(path); exists || !held.Runs() || held.Kind == g.Kind {
		return ""
	}
	return fmt.Sprintf("a %s guest with VMID %d still runs on node %s; stop it first, or use another VMID", held.Kind, g.VMID, held.Node)
}
