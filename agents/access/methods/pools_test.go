package methods

import (
	"strings"
	"testing"

	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/user"
)

func serveNetworks(t *testing.T, users string) (*resttest.Tree, *resttest.Server) {
	tree, s := serve(t)
	tree.Put(".members", `{"nodename":"n1","version":0}`)
	tree.Put(sdn.RunningFile, `{"vnets":{"ids":{"lan":{"type":"vnet","zone":"office","vlanaware":1},"flat":{"type":"vnet","zone":"office"}}}}`)
	tree.Put(user.File, tree.Read(user.File)+"pool:web::::\n"+users)
	return tree, s
}

func TestNetworksJoinAndLeaveAPool(t *testing.T) {
	tree, s := serveNetworks(t, "acl:1:/pool/web:ann@pve:PVESDNUser:\n")
	const put, failed = "PUT /pools poolid=web&network=", `null,"message":"update pools failed: `
	const ofTag, may, mayNot = "GET /access/permissions?path=/sdn/zones/office/lan/5", `{"/sdn/zones/office/lan/5":{"SDN.Audit":0,"SDN.Use":0}}`, `{"/sdn/zones/office/lan/5":{}}`
	s.Want([][3]string{
		{put + "vnet/office/lan/4095", `null,"message":"Parameter verification failed.`, ""},
		{put + "vnet/office/none", failed + "VNet 'none' does not exist or is not applied", ""},
		{put + "vnet/home/lan", failed + "VNet 'lan' is in zone 'office'", ""},
		{put + "vnet/office/flat/5", failed + "VNet 'flat' is not VLAN-aware", ""},
		{ofTag, "", mayNot},
		{put + "vnet/office/lan/5", "null}", ""},
		{ofTag, "", may},
		{put + "vnet/office/lan/5", failed + "network 'vnet/office/lan/5' is already a pool member", ""},
		{"GET /pools/web?type=network", `{"members":[{"id":"network/vnet/office/lan/5","network":"vnet/office/lan/5","network-type":"vnet","text":"lan.5 (office)","type":"network"}]`, ""},
		{"GET /pools/web?type=storage", `{"members":[]`, ""},
		{"DELETE /pools/web", `null,"message":"delete pool failed: pool 'web' is not empty (contains network 'vnet/office/lan/5')`, ""},
		{put + "vnet/office/lan/5&delete=1", "null}", ""},
		{ofTag, "", mayNot},
	})
	if text := tree.Read(user.File); !strings.Contains(text, "\npool:web::::\n") {
		t.Errorf("want the pool's line without a field for networks:\n%s", text)
	}
	tree.Put(".members", `{"nodename":"n1","version":0,"protocol":1,"nodelist":{"n2":{"online":1}}}`)
	s.Want([][3]string{{put + "vnet/office/lan", failed + "networks can join a pool once all online nodes are upgraded", ""}})
}

func TestOnlyWhoManagesANetworkPoolsIt(t *testing.T) {
	_, s := serveNetworks(t, "acl:1:/pool/web:ann@pve:PVEPoolAdmin:\nacl:0:/sdn/zones/office/lan:ann@pve:PVESDNAdmin:\nacl:1:/sdn/zones/office/flat:ann@pve:PVESDNUser:\n")
	const put, denied = "PUT /pools poolid=web&network=", `null,"message":"Permission check failed`
	s.Want([][3]string{
		{put + "vnet/office/flat", "", denied},
		{put + "vnet/office/lan/5", "", denied},
		{put + "vnet/office/lan/*", "", `null,"message":"adding 'vnet/office/lan/*' needs Permissions.Modify`},
		{put + "vnet/office/lan", "", "null}"},
	})
}
