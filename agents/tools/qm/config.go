package qm

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"etcpve/agents/guest/view"
	"etcpve/agents/qemu/live/figures"
	"etcpve/cfs/cli"
	"etcpve/cfs/layout"
)

// A wording is an error in the words that users and scripts know.
type wording string

func (w wording) Error() string { return string(w) }

// vmidOf returns the VMID of a call, which the table has checked.
func vmidOf(c *cli.Call) uint32 {
	vmid, _ := layout.ParseVMID(strings.TrimLeft(c.Value("vmid"), "+0"))
	return vmid
}

// view is the node as its VMs are looked at.
func (p Node) view() figures.Node {
	return figures.Node{Node: view.Node{Tree: p.Tree, Name: p.Node, Kind: layout.QEMU}, Remote: p.remote, RunDir: p.RunDir, Sys: p.Sys}
}

// load reads the configuration of a VM of this node.
func (p Node) load(vmid uint32) (view.Guest, error) {
	v, err := p.view().LoadRunning(vmid)
	if errors.Is(err, os.ErrNotExist) {
		err = &cli.Coded{Code: cli.ExitAbsent, Err: err}
	}
	return v, err
}

// find looks for a guest on all nodes.
func (p Node) find(vmid uint32) (layout.Guest, bool) {
	id := strconv.FormatUint(uint64(vmid), 10)
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		found, _ := filepath.Glob(p.Tree.Path("nodes/*", kind.Dir(), id+".conf")) // the pattern is well formed
		for _, path := range found {
			if rel, err := filepath.Rel(p.Tree.Dir(), path); err == nil {
				return layout.GuestOf(rel)
			}
		}
	}
	return layout.Guest{}, false
}
