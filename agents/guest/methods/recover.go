package methods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/placement"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// recovery is the method that takes a guest from a dead node. It needs Sys.Console, as commands to HA do,
// because a wrong claim that the node is off lets the guest run twice.
func (d Domain) recovery() method.Method {
	return method.Method{At: "POST /etcpve/nodes/{node}/{kind}/{vmid}/recover",
		Text:  "Give a guest whose node is switched off to another node. Its volumes must be on shared storage, except for a cloud-init drive.",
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
	return nil, files.MoveWithoutVolumes(ctx, a.Guest.VMID, target, a.Bool("fenced"), func() error {
		return files.Edit(ctx, a.Guest.VMID, func(c *guest.Config) error {
			storages, err := view.Of(a.Domain.Tree).Storages()
			if err == nil {
				requestCloudInit(c, storages)
			}
			return err
		})
	})
}

// requestCloudInit replaces a cloud-init drive that has stayed on the old node with a request for a new
// one. That gets the same name, which snapshots may have too.
func requestCloudInit(c *guest.Config, storages *section.Document) {
	for _, s := range []*guest.Section{c.Main, c.Pending} {
		for _, v := range guest.Volumes(c.Kind, s) {
			if !v.IsCloudInit() || !holding.IsLocal(v.Volume, storages) {
				continue
			}
			id, name, _ := v.Storage()
			request := id + ":cloudinit"
			if _, format, isFile := strings.Cut(name, "."); isFile {
				request += ",format=" + format
			}
			s.Set(v.Key, request)
		}
	}
}

func (a *Asked) checkRecovery(target string) error {
	tree := view.Of(a.Domain.Tree)
	members, e1 := tree.Members()
	storages, e2 := tree.Storages()
	services, e3 := a.services()
	needs, e4 := a.readNeeds()
	unavailable := placement.Check(needs, target, placement.Node{}, placement.Recovery).MissingStorages
	switch err, sid := errors.Join(e1, e2, e3, e4), resources.ID(a.Domain.Kind, a.Guest.VMID); {
	case err != nil:
		return err
	case members.Nodes[a.Node].Online:
		return fmt.Errorf("node '%s' is online; migrate %s instead", a.Node, a.Name())
	case !members.Nodes[target].Online:
		return method.BadParameter(map[string]string{"target": fmt.Sprintf("node '%s' is not online", target)})
	case services.Managed(sid):
		return fmt.Errorf("HA manages %s, and recovers it once node '%s' is fenced", a.Name(), a.Node)
	}
	lost := slices.DeleteFunc(holding.LocalVolumesInUse(a.Guest.Config, storages), guest.IsCloudInit)
	if len(lost) > 0 {
		return fmt.Errorf("%s has volumes that only node '%s' can read (%s); activate a replicated copy, or restore a backup", a.Name(), a.Node, strings.Join(lost, ", "))
	}
	if len(unavailable) > 0 {
		return fmt.Errorf("node '%s' lacks the storage %s", target, strings.Join(unavailable, ", "))
	}
	return nil
}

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
