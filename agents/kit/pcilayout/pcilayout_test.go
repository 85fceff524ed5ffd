package pcilayout_test

import (
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/pcilayout"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

const (
	uid       = "meta: uid=abcdefghij234567klmn\n"
	oldRecord = `{"format":2,"serial":1,"identity":{"guest":"OLD"}}`
	mixed     = `{"nodename":"n1","protocol":1,"nodelist":{"n1":{"id":1,"online":1,"protocol":1},"n2":{"id":2,"online":1}}}`
)

func treeWith(t *testing.T, config, record, members string) string {
	t.Helper()
	tree := t.TempDir()
	for path, content := range map[string]string{"nodes/n1/qemu-server/100.conf": "machine: q35\n" + config, inventory.Path(100): record, ".members": members} {
		path = filepath.Join(tree, path)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if err == nil && content != "" {
			err = os.WriteFile(path, []byte(content), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return tree
}

// TestLayoutOfAVM also requires that the layout stays when an agent or pmxcfs gives the guest its ID, and that a copy inherits it.
func TestLayoutOfAVM(t *testing.T) {
	for _, c := range []struct{ name, config, record, members, want string }{
		{name: "new or taken over", want: "proxmox"},
		{name: "known to an older release", record: oldRecord, want: "legacy"},
		{name: "known to a release without IDs", record: `{"serial":3,"volumes":{"local:100/vm-100-disk-0.raw":{}}}`, want: "legacy"},
		{name: "of 9.3, which an older release could not start", config: uid, record: oldRecord, want: "proxmox"},
		{name: "after a guest that was removed", record: `{"serial":7}`, want: "proxmox"},
		{name: "new beside an older node", members: mixed, want: "legacy"},
		{name: "of 9.3 beside an older node", config: uid, members: mixed, want: "proxmox"},
		{name: "a clone with a uid", config: uid, record: `{"format":2,"serial":1,"identity":{"guest":"NEW"},"pci-layout":"legacy"}`, want: "legacy"},
	} {
		for way, identify := range map[string]func(tree pvefs.Tree) error{
			"nobody": func(pvefs.Tree) error { return nil },
			"an agent": func(tree pvefs.Tree) error {
				return inventory.Update(t.Context(), tree, 100, func(*inventory.Record) {})
			},
			"pmxcfs": func(tree pvefs.Tree) error { _, err := trash.Dir(t.Context(), tree).Identify(100, "NEW"); return err },
		} {
			tree := pvefs.At(treeWith(t, c.config, c.record, c.members))
			if err := identify(tree); err != nil {
				t.Fatal(err)
			}
			if err := pcilayout.Inherit(t.Context(), tree, 100, 101); err != nil {
				t.Fatal(err)
			}
			for _, vmid := range []uint32{100, 101} {
				if got, err := pcilayout.Of(tree, vmid, ""); got != c.want || err != nil {
					t.Errorf("%s, identified by %s: VM %d has %q, %v; want %s", c.name, way, vmid, got, err, c.want)
				}
			}
		}
	}
	if got, err := pcilayout.Of(pvefs.At(treeWith(t, "", oldRecord, "")), 100, "proxmox"); got != "proxmox" || err != nil {
		t.Errorf("the setting gives %q, %v; want proxmox", got, err)
	}
	if got, err := pcilayout.Of(pvefs.At(treeWith(t, "", "", "{")), 100, ""); err == nil {
		t.Errorf("a new VM gets %q although the members are unknown, want an error", got)
	}
}

func TestLayoutOfABackup(t *testing.T) {
	for _, c := range []struct {
		config string
		isOurs bool
		want   string
	}{
		{"", false, ""}, {"", true, "legacy"}, {uid, true, "proxmox"}, {"#qmdump#pci-layout:other\n", false, ""},
		{"#qmdump#pci-layout:proxmox\n", true, "proxmox"}, {uid + "#qmdump#pci-layout:legacy\n", false, "legacy"},
	} {
		if got := pcilayout.OfBackup("machine: q35\n"+c.config, c.isOurs); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestMatters(t *testing.T) {
	for config, want := range map[string]bool{
		"scsihw: virtio-scsi-single\nscsi0: local:1\nvirtio5: local:1\nnet31: virtio\nagent: 1": false, "machine: pc-i440fx-9.0": false,
		"machine: pc-q35-9.0,viommu=intel": true, "scsihw: megasas": true, "scsi1: local:1,serial=a": true, "virtio6: local:1": true,
		"virtiofs0: share": true, "ivshmem: size=1": true, "agent: 1,type=isa": true,
	} {
		c, problems := guest.Parse(layout.QEMU, 100, config+"\n")
		if got := pcilayout.Matters(c.Main); got != want || problems != nil {
			t.Errorf("%q: got %t, %v; want %t", config, got, problems, want)
		}
	}
}
