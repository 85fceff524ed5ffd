package format_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format"
	"etcpve/cfs/format/view"
)

func TestASaveKeepsUnknownPartsAndValuesButAddsNone(t *testing.T) {
	const (
		vm      = "nodes/n1/qemu-server/100.conf"
		other   = "nodes/n1/qemu-server/101.conf"
		newVM   = "nodes/n2/qemu-server/102.conf"
		nic     = "net0: virtio,future=1\n"
		storage = "dir: a1\n\tpath /a\n\tcontent images,future\n\tprune-backups keep-future=3\n\n"
		acl     = "future:x:\nacl:1:/:root@pam:Administrator:until=1:\n"
		matcher = "matcher: m1\n\texpression {\"future\":1}\n\n"
		rules   = "[OPTIONS]\nfuture: 1\n[RULES]\nIN Future(ACCEPT)\n"
		zone    = "simple: z1\n\tdhcp future\n\n"
	)
	tree := view.New(fstest.MapFS{
		vm:                    {Data: []byte(nic + "ostype: win12\nscsi0: local:100/a.raw,future=1\n\n[special:future]\nx: 1\n")},
		other:                 {Data: []byte("memory: 64\n")},
		".trash/103/a.conf":   {Data: []byte("vga: future\n")},
		"storage.cfg":         {Data: []byte(storage)},
		"datacenter.cfg":      {Data: []byte("next-id: future=1\nconsole: future\n")},
		"user.cfg":            {Data: []byte(acl)},
		"notifications.cfg":   {Data: []byte(matcher)},
		"firewall/cluster.fw": {Data: []byte(rules)},
		"firewall/100.fw":     {Data: []byte(rules)},
		"firewall/101.fw":     {Data: []byte("[RULES]\n")},
		"nodes/n1/config":     {Data: []byte("acme: account=a1,future=1\nnetwork-confirm: future\n")},
		"sdn/zones.cfg":       {Data: []byte(zone)},
	})
	for _, c := range []struct{ name, path, content, refusal string }{
		{"another order", vm, "ostype: win12\nmemory: 32\n" + nic + "\n[special:future]\n", ""},
		{"other known parts", vm, "net0: e1000,future=1,tag=5\n", ""},
		{"another key", vm, "net3: virtio,future=1\nsata1: local:100/a.raw,future=1\n", ""},
		{"a snapshot and pending changes", vm, nic + "\n[PENDING]\n" + nic + "\n[before]\n" + nic, ""},
		{"a second NIC", vm, nic + "net1: virtio,future=1\n", ":2:14: net1: "},
		{"another kind of key", vm, "agent: 1,future=1\n", ":1:10: agent: "},
		{"a typo beside it", vm, "net0: virtio,future=1,brigde=vmbr0\n", "brigde"},
		{"another value of the part", vm, "net0: virtio,future=2\n", ":1:14: net0: "},
		{"another unknown value", vm, "ostype: win13\n", ":1:9: ostype: "},
		{"another guest", other, nic, ":1:14: net0: "},
		{"meta", other, "meta: ctime=1,anything=1\n", ""},
		{"a value in meta", other, "meta: ctime=soon\n", ": meta: ctime"},
		{"a copy", newVM, nic + "ostype: win12\n", ""},
		{"back from the trash", newVM, "vga: future\n", ""},
		{"a new guest with a typo", newVM, "agent: 1,future=1\n", ":1:10: agent: "},
		{"another storage", "storage.cfg", "dir: b1\n\tpath /b\n\n" + storage, ""},
		{"more known content", "storage.cfg", strings.Replace(storage, "images,", "iso,images,", 1), ""},
		{"a second storage with it", "storage.cfg", storage + "dir: b1\n\tpath /b\n\tcontent future\n", ":8:10: content: "},
		{"another option", "datacenter.cfg", "max_workers: 2\nconsole: future\nnext-id: lower=200,future=1\n", ""},
		{"a typo in an option", "datacenter.cfg", "next-id: future=1,lowr=200\n", ":1:19: next-id: "},
		{"another user", "user.cfg", "user:joe@pve:1:0:\n" + acl, ""},
		{"a mistyped user", "user.cfg", acl + "usr:joe@pve:1:0:\n", ":3:1: usr: "},
		{"another matcher", "notifications.cfg", matcher + "matcher: m2\n\tmode any\n", ""},
		{"another zone", "sdn/zones.cfg", zone + "simple: z2\n", ""},
		{"another firewall rule", "firewall/cluster.fw", rules + "IN SSH(ACCEPT)\n", ""},
		{"a mistyped firewall rule", "firewall/cluster.fw", rules + "IN Future(DROP)\n", ":5:"},
		{"the firewall of a clone", "firewall/102.fw", rules, ""},
		{"the firewall of another guest", "firewall/101.fw", "[RULES]\nIN Future(ACCEPT)\n", ":2:"},
		{"another setting of a node", "nodes/n1/config", "network-confirm: future\nacme: account=a2,future=1\nballooning-target: 50\n", ""},
		{"a rule between values", "sdn/zones.cfg", zone + "vlan: z2\n\tbridge z/2\n", "bridge"},
	} {
		refused, _ := format.CheckSave(tree, c.path, []byte(c.content))
		var got string
		for _, e := range refused {
			got += e.Error() + "\n"
		}
		if len(refused) > 1 || (got == "") != (c.refusal == "") || !strings.Contains(got, c.refusal) {
			t.Errorf("%s: refused with %q, want %q", c.name, got, c.refusal)
		}
	}
}
