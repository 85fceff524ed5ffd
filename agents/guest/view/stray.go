package view

import (
	"errors"
	"io/fs"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	files "etcpve/cfs/format/view"
)

// RunsOn returns the node that runs a guest of this kind by its holder record, or "" if none is known to.
func (n Node) RunsOn(vmid uint32) string {
	if r, err := holding.Read(files.Of(n.Tree), vmid); err == nil && r.Runs() && r.Holds(n.Kind) {
		return r.Node
	}
	return ""
}

// LoadRunning is Load, but also finds a stray that runs on the node. One whose file was removed
// gets an empty configuration without a path.
func (n Node) LoadRunning(vmid uint32) (Guest, error) {
	g, err := n.Load(vmid)
	if !errors.Is(err, fs.ErrNotExist) || n.RunsOn(vmid) != n.Name {
		return g, err
	}
	at, found, err := files.Of(n.Tree).Locate(vmid)
	if found && at.Kind == n.Kind {
		n.Name = at.Node
		return n.Load(vmid)
	}
	c, _ := guest.Parse(n.Kind, vmid, "")
	return Guest{Config: c}, err
}
