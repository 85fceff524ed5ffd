package methods

import (
	"context"
	"fmt"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// discarding is the method that frees the VMID of a guest which no node is left to destroy.
func (d Domain) discarding() method.Method {
	return method.Method{At: "DELETE /etcpve/nodes/{node}/{kind}/{vmid}",
		Text:  "Move a guest to the trash whose node is no longer a member of the cluster. This deletes no volume.",
		Needs: method.On("/vms/{vmid}", "VM.Allocate"), Do: d.About(discardGuest)}
}

func discardGuest(_ context.Context, a *Asked) (any, error) {
	members, err := view.Of(a.Domain.Tree).Members()
	_, isMember := members.Nodes[a.Node]
	switch {
	case err != nil:
		return nil, err
	case isMember || a.Node == members.Self:
		return nil, fmt.Errorf("node '%s' is a member of the cluster; destroy %s there, or remove the node first", a.Node, a.Name())
	case a.Guest.Main.Bool(a.Domain.Kind, "protection"):
		return nil, fmt.Errorf("can't remove %s - protection mode enabled", a.Name())
	}
	file := layout.Guest{VMID: a.Guest.VMID, Node: a.Node, Kind: a.Domain.Kind}
	return nil, a.Domain.Tree.Remove(file.Path())
}
