package methods

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

func (d domain) volumeUsersMethod() method.Method {
	return method.Method{At: "GET /etcpve/volume-users", Text: "List the guests whose settings, pending changes or snapshots name a volume of a storage.", Do: d.volumeUsers,
		Columns: "vmid node", Keys: schema.Keys{
			"storage": schema.Named("pve-storage-id").Must().Help("The ID of the storage."),
			"volume":  schema.Text().Help("List only the guests that use the volume with this ID, such as local:iso/debian.iso."),
		}}
}

// volumeUsers lists only the guests that the caller may see.
func (d domain) volumeUsers(_ context.Context, c *method.Call) (any, error) {
	tree := view.Of(d.Tree)
	all, err := tree.Guests()
	if err != nil {
		return nil, err
	}
	isMeant := func(v guest.Volume) bool {
		id, _, _ := v.Storage()
		isNamed := strings.HasPrefix(v.Volume+"/", c.Values["volume"]+"/") // the ID of a linked clone begins with that of its base
		return id == c.Values["storage"] && (c.Values["volume"] == "" || isNamed)
	}
	users := []method.Record{}
	for _, g := range all {
		if !c.Can(fmt.Sprintf("/vms/%d", g.VMID), "VM.Audit") {
			continue
		}
		config, _, err := tree.Guest(g)
		if err != nil {
			return nil, fmt.Errorf("guest %d: %w", g.VMID, err)
		}
		sections := append(slices.Collect(maps.Values(config.Snapshots)), config.Main, config.Pending)
		if slices.ContainsFunc(sections, func(s *guest.Section) bool { return slices.ContainsFunc(guest.Volumes(g.Kind, s), isMeant) }) {
			users = append(users, method.Record{"vmid": g.VMID, "node": g.Node})
		}
	}
	return users, nil
}
