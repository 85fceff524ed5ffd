package methods

import (
	"context"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func (d domain) guestIDMethod() method.Method {
	return method.Method{At: "GET /etcpve/guest-ids", Text: "List the IDs that tell guests from earlier and later ones with their VMIDs.", Do: d.guestIDs,
		Columns: "vmid id", Keys: schema.Keys{"vmids": schema.Named("pve-vmid-list").Must().Help("The VMIDs of the guests.")}}
}

// guestIDs lists only the guests that exist and that the caller may see. The record of a removed guest stays for a while.
func (d domain) guestIDs(_ context.Context, c *method.Call) (any, error) {
	tree, all := view.Of(d.Tree), []method.Record{}
	for _, text := range schema.SplitList(c.Values["vmids"]) {
		vmid, _ := layout.ParseVMID(text) // the schema has checked it
		_, exists, err := tree.Locate(vmid)
		if err != nil {
			return nil, err
		}
		if !exists || !c.Can("/vms/"+text, "VM.Audit") {
			continue
		}
		r, err := inventory.Load(d.Tree, vmid)
		if err != nil {
			return nil, err
		}
		all = append(all, method.Record{"vmid": vmid, "id": r.ID()})
	}
	return all, nil
}
