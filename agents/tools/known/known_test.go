package known_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/tools/known"
	"etcpve/cfs/cli"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins/storage/dir"
)

func TestACompletionKnowsTheCluster(t *testing.T) {
	tree, disks := pvefs.At(t.TempDir()), t.TempDir()
	for name, text := range map[string]string{
		tree.Path("nodes/n1/qemu-server/100.conf"):      "name: web\nscsi0: local:100/a.raw,size=1G\n[before]\ndescription: first\n",
		tree.Path("nodes/n2/lxc/101.conf"):              "hostname: mail\n",
		tree.Path("storage.cfg"):                        "dir: local\n\tpath " + disks + "\n\tcontent images,iso\n",
		tree.Path("user.cfg"):                           "user:anna@pve:1:0::::Anna::\ntoken:anna@pve!ci:0:0::\ngroup:ops:anna@pve::\nrole:Reader:VM.Audit:\npool:web::::\n",
		filepath.Join(disks, "template/iso/debian.iso"): "",
	} {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	guestlist.Write(t, tree)
	run := host.System{}
	c := known.Cluster{Catalog: storage.Catalog{Tree: tree, Node: "n1", Run: run, Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: run}}}}
	vm := map[string]string{"vmid": "100"}
	for _, one := range []struct {
		blank cli.Blank
		want  string
	}{
		{cli.Blank{Format: "pve-node"}, "n1() n2()"},
		{cli.Blank{Command: "start", Name: "vmid", Format: "pve-vmid"}, "100(web on n1) 101(mail on n2)"},
		{cli.Blank{Command: "clone", Name: "newid", Format: "pve-vmid"}, "102(the next free one)"},
		{cli.Blank{Name: "snapname", Given: vm}, "before(first)"},
		{cli.Blank{Name: "disk", Given: vm}, "scsi0(local:100/a.raw)"},
		{cli.Blank{Name: "delete", Given: vm}, "name() scsi0()"},
		{cli.Blank{Format: "pve-storage-id"}, "local(dir)"},
		{cli.Blank{Format: "pve-volume-id", Typed: "lo"}, "local:(dir)"},
		{cli.Blank{Format: "pve-volume-id", Typed: "local:i"}, "local:iso/debian.iso()"},
		{cli.Blank{Format: "pve-userid"}, "anna@pve(Anna) root@pam()"},
		{cli.Blank{Format: "pve-tokenid"}, "anna@pve!ci()"},
		{cli.Blank{Format: "pve-groupid"}, "ops()"},
		{cli.Blank{Format: "pve-poolid"}, "web()"},
		{cli.Blank{Format: "pve-ha-resource-or-vm-id"}, "vm:100(on n1) ct:101(on n2)"},
		{cli.Blank{Format: "disk-size"}, ""},
	} {
		var got []string
		for _, word := range c.Values(t.Context(), one.blank) {
			got = append(got, word.Word+"("+word.Meaning+")")
		}
		if strings.Join(got, " ") != one.want {
			t.Errorf("%+v: %v, want %s", one.blank, got, one.want)
		}
	}
	if roles := c.Values(t.Context(), cli.Blank{Format: "pve-roleid"}); len(roles) < 10 {
		t.Errorf("roles: %v", roles)
	}
}
