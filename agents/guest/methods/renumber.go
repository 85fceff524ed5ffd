package methods

import (
	"context"
	"fmt"

	"etcpve/agents/kit/method"
)

// renumbering is the method that changes a guest's VMID.
func (d Domain) renumbering() method.Method {
	return method.Method{At: "POST /etcpve/nodes/{node}/{kind}/{vmid}/renumber", Tool: "{tool} renumber <vmid> <newid>",
		Text:  "Change the VMID of a stopped guest, with its volumes, firewall, permissions, pool, HA and jobs.",
		Needs: method.On("/vms/{vmid}", "VM.Allocate"), Do: d.Task("renumber", Unlocked, renumberable), Keys: d.taskKeys("renumber")}
}

func renumberable(ctx context.Context, a *Asked) error {
	if a.Has("newid") {
		if err := a.May(method.Need{Path: "/vms/{newid}", Privileges: []string{"VM.Allocate"}}); err != nil {
			return err
		}
	}
	if a.Runs(ctx) {
		return a.ByRunState(fmt.Errorf("unable to renumber %s - it is running", a.Name()))
	}
	return nil
}
