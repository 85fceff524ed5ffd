package methods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

// recovery is the method that takes a guest from a dead node. It needs Sys.Console, as commands to HA do,
// because a wrong claim that the node is off lets the guest run twice.
func (d Domain) recovery() method.Method {
	return method.Method{At: "POST /etcpve/nodes/{node}/{kind}/{vmid}/recover",
		Text:  "Give a guest whose node is switched off to another node. Its volumes must be on shared storage.",
		Needs: append(method.On("/vms/{vmid}", "VM.Migrate"), method.On("/", "Sys.Console")...), Do: d.About(recoverGuest),
		Keys: schema.Keys{
			"target": method.Node().Must().Help("The node that gets the guest."),
			"fenced": schema.Bool().Else(0).Help("Confirm that the guest's node, which is offline, is switched off."),
		}}
}

func recoverGuest(ctx context.Context, a *Asked) (any, error) {
	target := a.Values["target"]
	if err := a.checkRecovery(target); err != nil {
		return nil, err
	}
	files := conf.Files{Tree: a.Domain.Tree, Node: target, Kind: a.Domain.Kind}
	return nil, files.MoveWithoutVolumes(ctx, a.Guest.VMID, target, a.Bool("fenced"), func() error { return nil })
}

func (a *Asked) checkRecovery(target string) error {
	tree := view.Dir(a.Domain.Tree)
	members, e1 := tree.Members()
	storages, e2 := tree.Storages()
	services, e3 := a.services()
	unavailable := slices.Compact(missing(a.uses(a.Guest.Config.Main), target))
	switch err, sid := errors.Join(e1, e2, e3), resources.ID(a.Domain.Kind, a.Guest.VMID); {
	case err != nil:
		return err
	case members.Nodes[a.Node].Online:
		return fmt.Errorf("node '%s' is online; migrate %s instead", a.Node, a.Name())
	case !members.Nodes[target].Online:
		return method.BadParameter(map[string]string{"target": fmt.Sprintf("node '%s' is not online", target)})
	case services.Managed(sid):
		return fmt.Errorf("HA manages %s, and recovers it once node '%s' is fenced", a.Name(), a.Node)
	case holding.HasLocalVolumes(a.Guest.Config, storages):
		return fmt.Errorf("%s has volumes that only node '%s' can read; activate a replicated copy, or restore a backup", a.Name(), a.Node)
	case len(unavailable) > 0:
		return fmt.Errorf("node '%s' lacks the storage %s", target, strings.Join(unavailable, ", "))
	}
	return nil
}
