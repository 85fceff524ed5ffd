package qm

import (
	"context"
	"fmt"
	"strings"

	"etcpve/cfs/cli"
	"etcpve/cfs/layout"
)

// anywhere are the commands without a method, for the VMs of all nodes: each is carried
// out by the files and tasks of the node of its VM. Those that hold a conversation with
// the VM's process need more than that, and a VM that is yet to be made has no node.
func anywhere(p Node) []cli.Command {
	all := p.own()
	for i, command := range all {
		if len(command.Args) == 0 || command.Args[0].Name != "vmid" || strings.HasPrefix(command.Words, "import") {
			continue
		}
		all[i].Run = func(ctx context.Context, c *cli.Call) error {
			there, remote := p.of(vmidOf(c))
			observes := command.Words == "status" || command.Words == "wait"
			if node := p.view().RunsOn(vmidOf(c)); observes && node != "" {
				there, remote = p.on(node), node != p.Node
			}
			switch {
			case !remote:
				return command.Run(ctx, c)
			case !observes:
				return fmt.Errorf("VM %d is on node '%s': run qm %s there", vmidOf(c), there.Node, command.Words)
			}
			return there.own()[i].Run(ctx, c)
		}
	}
	return all
}

// of returns the place of a VM that is on another node.
func (p Node) of(vmid uint32) (there Node, remote bool) {
	if _, err := p.Tree.Stat(p.view().Path(vmid)); err == nil {
		return p, false
	}
	nodes, _ := p.Tree.ReadDir("nodes") // the command says that it finds nothing
	for _, node := range nodes {
		path := layout.Guest{VMID: vmid, Node: node.Name(), Kind: layout.QEMU}.Path()
		if _, err := p.Tree.Stat(path); err == nil {
			return p.on(node.Name()), true
		}
	}
	return p, false
}

// on returns the place of another node.
func (p Node) on(node string) Node {
	p.Node, p.TaskLogs, p.remote = node, "", true
	return p
}
