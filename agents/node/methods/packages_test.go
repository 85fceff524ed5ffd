package methods

import (
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/rest/resttest"
)

func TestAptIsAskedOnlyAfterAChange(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/apt/sources.list.d/one.list", "deb one\n")
	s := tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Etc: tree.Mount.Path("etc"), Cache: t.TempDir(), Run: hosttest.New(t, `
		$ apt-get --simulate --quiet dist-upgrade
		> Inst lxc [1] (2 Debian:12/stable [amd64])
		$ apt-cache show --no-all-versions lxc
		$ apt-get --simulate --quiet dist-upgrade`)}))
	newer := [3]string{"GET /nodes/n1/apt/update", `[{"Arch":"amd64","Description":"","OldVersion":"1","Origin":"Debian","Package":"lxc"`}
	s.Want([][3]string{newer, newer})
	tree.Put("etc/apt/sources.list.d/one.list", "# deb one\n")
	s.Want([][3]string{{newer[0], "[]"}})
}
