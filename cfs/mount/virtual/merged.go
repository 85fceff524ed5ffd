package virtual

import (
	"slices"
	"strings"

	"etcpve/cfs/format/report"
	"etcpve/cfs/layout"
	"etcpve/cfs/status"
)

// published returns what agents have published about path, and when. For a file that every
// node applies, that is the merge of all nodes' documents; nodes/NODE/PATH shows that of one node.
func (d Documents) published(path string) (document []byte, time int64, ok bool) {
	newest, ok := d.Store.Latest(status.Document, path)
	if !ok {
		return d.nodeDocument(path)
	}
	if strings.HasPrefix(path, "nodes/") {
		return d.withOldVMIDs(path, newest.Data), newest.Time, true
	}
	values := d.Store.All(status.Document, path)
	if !slices.ContainsFunc(values, func(v status.Value) bool { return report.IsPerNode(v.Data) }) {
		return newest.Data, newest.Time, true
	}
	members := d.members()
	for i, m := range members {
		if at := slices.IndexFunc(values, func(v status.Value) bool { return v.Node == m.Name }); at >= 0 {
			members[i].Document = values[at].Data
		}
	}
	file, _ := d.Tree.Lookup(path) // agents report on a missing file as on an empty one
	return report.Merge(file.Data, members), newest.Time, true
}

// members returns the nodes of the cluster, or the local node where there is no cluster.
func (d Documents) members() []report.Member {
	members := []report.Member{{Name: d.Node, Online: true}}
	if d.Cluster != nil {
		for _, m := range d.Cluster().Nodes {
			if m.Name != d.Node {
				members = append(members, report.Member{Name: m.Name, Online: m.Online})
			}
		}
	}
	return members
}

// cutNode splits nodes/NODE/PATH. PATH is empty for the node's directory itself.
func cutNode(path string) (node, shared string, ok bool) {
	rest, ok := strings.CutPrefix(path, "nodes/")
	node, shared, _ = strings.Cut(rest, "/")
	return node, shared, ok && !strings.HasPrefix(shared, "nodes/")
}

// nodeDocument returns one node's document about a file that every node applies.
func (d Documents) nodeDocument(path string) (document []byte, time int64, ok bool) {
	node, shared, ok := cutNode(path)
	if !ok {
		return nil, 0, false
	}
	for _, v := range d.Store.All(status.Document, shared) {
		if v.Node == node && report.IsPerNode(v.Data) {
			return v.Data, v.Time, true
		}
	}
	return nil, 0, false
}

// nodeItems lists the names in a directory that lead to the documents of nodeDocument.
func (d Documents) nodeItems(path string) (items []Item) {
	_, shared, ok := cutNode(path)
	dir, isThere := d.Tree.Lookup(shared)
	if !ok || !isThere || !dir.Dir || shared == "nodes" {
		return nil
	}
	for _, child := range d.Tree.List(dir.Inode) {
		below := layout.Join(path, child.Name)
		if _, _, published := d.nodeDocument(below); published || child.Dir && len(d.nodeItems(below)) > 0 {
			items = append(items, Item{Name: child.Name, Dir: child.Dir})
		}
	}
	return items
}
