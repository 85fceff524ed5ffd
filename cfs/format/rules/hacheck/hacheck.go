// Package hacheck refuses the changes of HA's files that the master would drop, or that could make a guest run twice.
//
// Its rules depend on the state of the cluster, so pmxcfs applies them to each save, and the API before its own.
// A file that cannot be read refuses nothing: HA must stay editable in a damaged tree.
package hacheck

import (
	"encoding/json"
	"fmt"

	"etcpve/cfs/format/members"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A Tree is the tree before a save, with the file .members. A missing file has the text "".
type Tree interface {
	Text(path string) (string, error)
}

// cluster is what the rules know of a tree.
type cluster struct {
	tree     Tree
	members  members.Members
	services resources.Services
	status   resources.Status
}

func readCluster(t Tree) cluster {
	c := cluster{tree: t}
	c.members, _ = members.Parse([]byte(c.read(".members")))
	c.services = resources.Parse(c.read(resources.File))
	c.status, _ = resources.ParseStatus(c.read(resources.StatusFile))
	return c
}

func (c cluster) read(path string) string {
	content, _ := c.tree.Text(path)
	return content
}

func (c cluster) isOffline(node string) bool {
	n, isMember := c.members.Nodes[node]
	return isMember && !n.Online
}

// isLRMStopped reports whether an operator has stopped pve-ha-lrm on a node.
func (c cluster) isLRMStopped(node string) bool {
	var lrm struct {
		Stopped int `json:"stopped"`
	}
	_ = json.Unmarshal([]byte(c.read("nodes/"+node+"/lrm_status")), &lrm) // an LRM without a status has not been stopped
	return lrm.Stopped != 0
}

// offlineHome returns the offline node that has the guest of a service, or "".
func (c cluster) offlineHome(sid string) string {
	kind, vmid := resources.Guest(sid)
	for node := range c.members.Nodes {
		if c.isOffline(node) && c.read(layout.Guest{VMID: vmid, Node: node, Kind: kind}.Path()) != "" {
			return node
		}
	}
	return ""
}

// whyNotAdded says why HA must not begin to manage a service now; "" if it may, or does already.
// The master would fence an offline node by taking its lock, which proves nothing unless that node has
// armed its watchdog for the guest.
func (c cluster) whyNotAdded(sid string) string {
	if _, isKnown := c.status.Services[sid]; isKnown || c.services.Managed(sid) {
		return ""
	}
	node := c.offlineHome(sid)
	if node == "" {
		return ""
	}
	return fmt.Sprintf("cannot put %s under HA: node %s is offline and may still run it, so HA could start it a second time; "+
		"wait for the node, or switch it off and move the guest first (see 'A node is dead' in etcpve-troubleshooting(7))", sid, node)
}

// MayAdd reports whether a save may have HA manage a service.
func MayAdd(t Tree, sid string) bool { return readCluster(t).whyNotAdded(sid) == "" }

// Resources judges new content for ha/resources.cfg. If it is not complete, a later line may still
// say that the last service is ignored as before.
func Resources(t Tree, content string, isComplete bool) (refused []text.Error) {
	c, wanted := readCluster(t), resources.Parse(content)
	sections := section.ParseDocument(content, "").Sections
	for i, s := range sections {
		sid := s.Type + ":" + s.ID
		_, hasState := s.Get("state")
		mayStayIgnored := !isComplete && i == len(sections)-1 && !hasState && c.services.Named(sid)
		if !wanted.Managed(sid) || mayStayIgnored {
			continue
		}
		if why := c.whyNotAdded(sid); why != "" {
			refused = append(refused, text.Error{File: resources.File, Line: s.Line, Message: why})
		}
	}
	return refused
}
