package pvenode

import (
	"slices"
	"testing"

	"etcpve/agents/guest/bulk"
	network "etcpve/agents/network/methods"
	"etcpve/agents/node/acme"
	"etcpve/agents/node/methods"
	"etcpve/cfs/cli"
	"etcpve/cfs/cli/clitest"
)

func tool() *cli.Tool {
	return New("n1", slices.Concat(methods.Table(methods.Options{}), bulk.Table(bulk.Options{}), acme.Table(acme.Options{}), network.Table(network.Options{})))
}

func TestGeneratedTextsAreCurrent(t *testing.T) { clitest.Generated(t, tool()) }

func TestCommandsAreThoseOfProxmoxVE(t *testing.T) {
	const asked = "the questions that the command asks can be answered before"
	const rollback = "Proxmox VE rolls no network change back"
	clitest.Check(t, tool(), map[string]string{
		"network adopt": rollback, "network confirm": rollback, "network retry": rollback, "network rollback": rollback, "network status": rollback,
		"config get": rollback, "config set: --network-confirm is no option of Proxmox VE": rollback, "config set: --network-timeout is no option of Proxmox VE": rollback,

		"acme plugin add": "the list of services grows with every release of acme.sh",
		"acme plugin set": "the list of services grows with every release of acme.sh",

		"acme account register: --eab-hmac-key is no option of Proxmox VE": asked,
		"acme account register: --eab-kid is no option of Proxmox VE":      asked,
		"acme account register: --tos_url is no option of Proxmox VE":      asked,
	})
}
