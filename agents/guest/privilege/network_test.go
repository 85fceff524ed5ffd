package privilege

import (
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/layout"
)

func TestAPoolsNetworksDecideWhereACardMayBe(t *testing.T) {
	const poolRole, zoneRole = "acl:1:/pool/lab:joe@pve:PVESDNUser:\n", "acl:1:/sdn/zones/colours:joe@pve:PVESDNUser:\n"
	tree := newTree(t)
	for _, c := range []struct {
		members, acl, options string
		isAllowed             bool
	}{
		{"vnet/colours/red", poolRole, "", true},
		{"vnet/colours/red", poolRole, ",tag=5", false},
		{"vnet/colours/red", poolRole, ",trunks=5-6", false},
		{"vnet/colours/red/5", poolRole, "", false},
		{"vnet/colours/red/5", poolRole, ",tag=5", true},
		{"vnet/colours/red/5", poolRole, ",tag=5,trunks=6", false},
		{"vnet/colours/red/5,vnet/colours/red/6", poolRole, ",trunks=5-6", true},
		{"vnet/colours/red/5,vnet/colours/red/7", poolRole, ",trunks=5-7", false},
		{"vnet/colours/red/*", poolRole, "", true},
		{"vnet/colours/red/*", poolRole, ",trunks=2-4094", true},
		{"vnet/colours/red/*", poolRole + "acl:1:/sdn/zones/colours/red/9:joe@pve:NoAccess:\n", ",trunks=2-20", false},
		{"vnet/colours/red/*", zoneRole + "acl:1:/pool/lab:joe@pve:NoAccess:\n", ",tag=5", false},
		{"vnet/colours/red/*", "", "", false},
		{"vnet/other/red/*", poolRole, "", false},
	} {
		j := who(tree, nil)
		tree.Put("user.cfg", "user:joe@pve:1:0:\npool:lab::::"+c.members+":\nacl:1:/vms:joe@pve:PVEVMAdmin:\n"+c.acl)
		rules, err := access.NewAuthenticator(tree.Mount).Rules()
		tree.Must(err)
		j.Call.Rights = rules
		err = j.Authorize(Change{Before: parse(layout.QEMU, ""), After: parse(layout.QEMU, "net0: virtio,bridge=red"+c.options)})
		if (err == nil) != c.isAllowed {
			t.Errorf("bridge=red%s with %s and %q: got %v, want allowed: %t", c.options, c.members, c.acl, err, c.isAllowed)
		}
	}
}
