package remote

import (
	"context"
	"errors"
	"io/fs"

	"etcpve/agents/guest/guestkit"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// pathOf is where a guest of a kind is in the API.
func pathOf(kind layout.Kind) string { return " /nodes/{node}/" + string(kind) + "/{vmid}" }

// Method is the method that moves a guest to another cluster.
func Method(d guests.Domain) method.Method {
	return method.Method{
		At: "POST" + pathOf(d.Kind) + "/remote_migrate", Tool: guestkit.Tool(d.Kind) + " remote-migrate <vmid> <target-vmid> <target-endpoint>",
		Text:   "Migrate a " + guestkit.Noun(d.Kind) + " to another cluster through that cluster's API. Unless delete is set, the source guest stays on this cluster, stopped and locked.",
		OnNode: true, Needs: method.On("/vms/{vmid}", "VM.Audit", "VM.Config.Disk", "VM.Migrate"), Do: d.About(sendAway), Keys: tasks.RemoteMigrateKeys(d.Kind),
	}
}

// sendAway moves a guest to another cluster. The task reads where that is from a file of
// root's, and removes it.
func sendAway(ctx context.Context, a *guests.Asked) (answer any, failure error) {
	if a.Bool("delete") {
		if err := a.May(method.Need{Path: "/vms/{vmid}", Privileges: []string{"VM.Allocate"}}); err != nil {
			return nil, err
		}
	}
	if err := guests.Unlocked(ctx, a); err != nil {
		return nil, err
	}
	managed, err := a.Managed()
	switch {
	case err != nil:
		return nil, err
	case managed:
		return nil, method.BadParameter(map[string]string{"vmid": managedByHA(a.Domain.Kind).Error()})
	}
	if err := guests.Offline(ctx, a); err != nil {
		return nil, err
	}
	name, err := entrust(a.Domain.Tree, a.Params["target-endpoint"])
	if err != nil {
		return nil, err
	}
	delete(a.Params, "target-endpoint")
	a.Task, a.Params[KeyEndpoint] = guestkit.TaskType(a.Domain.Kind, "migrate"), name
	if answer, err = a.Hand(ctx); err != nil { // the task may have read the file
		if e := a.Domain.Tree.Remove(name); !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return answer, err
}
