package node

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/agents/ha/files"
	"etcpve/cfs/format/copyage"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/view"
)

func TestAGuestWithLocalDisksAndNoCopyIsNotRecovered(t *testing.T) {
	const service = `"vm:%d":{"state":"started","node":"n1","uid":"u%[1]d","running":1}`
	tree := plant(t, map[string]string{
		".members":                      `{"nodename":"n2","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`,
		"nodes/n1/qemu-server/100.conf": "scsi0: local:100/vm-100-disk-0.raw\n",
		"nodes/n1/qemu-server/101.conf": "ide2: local:101/vm-101-cloudinit.raw,media=cdrom\nunused0: local:101/vm-101-disk-0.raw\n",
		files.Resources:                 "vm: 100\n\nvm: 101\n",
		files.Status: `{"master_node":"n2","node_status":{"n1":"online","n2":"online"},"service_status":{` +
			fmt.Sprintf(service, 100) + "," + fmt.Sprintf(service, 101) + "}}",
	})
	if all, err := PlanRecovery(tree.Root, []string{"n1"}); err != nil || all["vm:100"].Obstacle == "" || all["vm:101"].Target != "n2" {
		t.Errorf("got %+v, %v; want only vm:101 recovered", all, err)
	}
	got := fmt.Sprint(warnOfLocalDisks(view.Of(tree.Root), []crm.Verdict{{SID: "vm:100", Node: "n1"}, {SID: "vm:101", Node: "n1"}}))
	if want := "[{warning HA cannot recover guests with local disks and no replication job: vm:100}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestMaintenanceKnowsOfAnUnreplicatedVMWithSnapshots(t *testing.T) {
	const disk = "scsi0: local:100/vm-100-disk-0.qcow2\n"
	for config, isPinned := range map[string]bool{disk: false, disk + "\n[one]\n" + disk: true} {
		tree := plant(t, map[string]string{"nodes/n1/qemu-server/100.conf": config})
		v := crm.View{Members: map[string]crm.Member{"n1": {Connected: true}, "n2": {Connected: true}},
			Resources: map[string]ha.Resource{"vm:100": {Node: "n1"}}, LRMs: map[string]ha.LRMStatus{"n1": {Mode: ha.ModeMaintenance}}}
		if err := storeOf(t, tree).readCopies(&v); err != nil {
			t.Fatal(err)
		}
		if why := v.Copies["vm:100"]["n1"].Pinned; strings.Contains(why, "has the snapshot 'one'") != isPinned {
			t.Errorf("%q: got the obstacle %q, want one: %t", config, why, isPinned)
		}
	}
}

func TestTheMasterKnowsOfAContainerWithABindMount(t *testing.T) {
	for config, isPinned := range map[string]bool{"mp0: /srv,mp=/srv\n": true, "mp0: /srv,mp=/srv,shared=1\n": false, "dev0: /dev/net/tun\n": false} {
		tree := plant(t, map[string]string{"nodes/n1/lxc/100.conf": config})
		v := crm.View{Members: map[string]crm.Member{"n1": {Connected: true}, "n2": {Connected: true}},
			Resources: map[string]ha.Resource{"ct:100": {Node: "n1"}}}
		if err := storeOf(t, tree).readCopies(&v); err != nil {
			t.Fatal(err)
		}
		if got := v.Copies["ct:100"]; strings.Contains(got["n1"].Pinned, "mp0 is a path") != isPinned || got["n2"].Obstacle != "" {
			t.Errorf("%q: got %+v, want it pinned: %t, and recoverable", config, got, isPinned)
		}
	}
}

func TestARecoveryKnowsTheGuestsStorages(t *testing.T) {
	tree := plant(t, map[string]string{
		".members":                      `{"nodename":"n2","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1},"n3":{"online":1}}}`,
		"storage.cfg":                   "dir: san\n\tpath /a\n\tshared 1\n\tnodes n1,n3\n",
		"nodes/n1/qemu-server/100.conf": "scsi0: san:100/vm-100-disk-0.raw\nide2: local:iso/x.iso,media=cdrom\n",
		files.Resources:                 "vm: 100\n",
		files.Status:                    `{"master_node":"n2","node_status":{"n1":"online"},"service_status":{"vm:100":{"state":"started","node":"n1","uid":"u"}}}`,
	})
	if all, err := PlanRecovery(tree.Root, []string{"n1"}); err != nil || all["vm:100"].Target != "n3" || len(all["vm:100"].Warnings) != 1 {
		t.Errorf("got %+v, %v; want it on n3, with a warning of its CD image", all, err)
	}
	if all, err := PlanRecovery(tree.Root, []string{"n1", "n3"}); err != nil || !strings.Contains(all["vm:100"].Obstacle, "not n2: that node lacks the storage san") {
		t.Errorf("without n3: got %+v, %v; want the storage named", all, err)
	}
}

// planLossOfN1 returns what becomes of guest 100, which runs on n1 under HA, if that node fails.
func planLossOfN1(t *testing.T, sid string, more map[string]string) Recovery {
	t.Helper()
	all := map[string]string{
		".members":             `{"nodename":"n2","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`,
		files.Resources:        strings.Replace(sid, ":", ": ", 1) + "\n",
		files.Status:           `{"master_node":"n2","node_status":{"n1":"online"},"service_status":{"` + sid + `":{"state":"started","node":"n1","uid":"u"}}}`,
		inherited.RecordedFile: "skipped-rule\nha-local-path\nha-old-copy\n",
	}
	maps.Copy(all, more)
	recoveries, err := PlanRecovery(plant(t, all).Root, []string{"n1"})
	if err != nil {
		t.Fatal(err)
	}
	return recoveries[sid]
}

func TestNoGuestIsRecoveredOntoAnotherNodesPath(t *testing.T) {
	const vm, ct = "nodes/n1/qemu-server/100.conf", "nodes/n1/lxc/100.conf"
	for name, c := range map[string]struct {
		sid      string
		files    map[string]string
		obstacle string
	}{
		"a disk":              {"vm:100", map[string]string{vm: "scsi1: /dev/sdb\n"}, "path of scsi1"},
		"a bind mount":        {"ct:100", map[string]string{ct: "mp0: /srv,mp=/srv\n"}, "path of mp0"},
		"a shared disk":       {"vm:100", map[string]string{vm: "scsi1: /dev/sdb,shared=1\n"}, ""},
		"a CD image":          {"vm:100", map[string]string{vm: "ide2: /srv/x.iso,media=cdrom\n"}, ""},
		"an inherited disk":   {"vm:100", map[string]string{vm: "scsi1: /dev/sdb\n", inherited.File: "ha-local-path 100/scsi1\n"}, ""},
		"a new one beside it": {"vm:100", map[string]string{vm: "scsi1: /dev/sdb\nscsi2: /dev/sdc\n", inherited.File: "ha-local-path 100/scsi1\n"}, "path of scsi2"},
		"during an upgrade":   {"ct:100", map[string]string{ct: "mp0: /srv,mp=/srv\n", inherited.RecordedFile: "skipped-rule\n"}, ""},
		"an unreadable list":  {"vm:100", map[string]string{vm: "scsi1: /dev/sdb\n", inherited.File: "format 99\n"}, "path of scsi1"},
	} {
		got := planLossOfN1(t, c.sid, c.files)
		if (got.Target == "n2") != (c.obstacle == "") || !strings.Contains(got.Obstacle, c.obstacle) {
			t.Errorf("%s: got %+v, want the obstacle %q", name, got, c.obstacle)
		}
	}
}

func TestTheCopyOfANeglectedJobIsNotUsed(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		options             string
		age, offline        time.Duration // of the copy, and since the node's last sign of life
		isInherited, isUsed bool
	}{
		"disabled for an hour":         {options: "\tdisable 1\n", age: time.Hour, isUsed: true},
		"disabled for two days":        {options: "\tdisable 1\n\tschedule 2099-01-01\n", age: 2 * day},
		"failing for 23 hours":         {age: 23 * time.Hour, isUsed: true},
		"failing for 25 hours":         {age: 25 * time.Hour},
		"no run was due":               {options: "\tschedule 2099-01-01\n", age: 30 * day, isUsed: true},
		"max-age allows it":            {options: "\tdisable 1\n\tmax-age 4320\n", age: 2 * day, isUsed: true},
		"it aged after the failure":    {age: 3 * day, offline: 3*day - time.Hour, isUsed: true},
		"it was old before an upgrade": {options: "\tdisable 1\n", age: 9 * day, isInherited: true, isUsed: true},
	} {
		copied := time.Now().Add(-c.age).Unix()
		tree := map[string]string{
			".members":                      `{"nodename":"n2","cluster":{"quorate":1},"nodelist":{"n1":{"online":0},"n2":{"online":1}}}`,
			"nodes/n1/qemu-server/100.conf": "scsi0: local:100/vm-100-disk-0.raw\n",
			files.LRMStatus("n1"):           fmt.Sprintf(`{"mode":"active","timestamp":%d}`, time.Now().Add(-c.offline).Unix()),
			"replication.cfg":               "local: 100-0\n\ttarget n2\n" + c.options,
			"priv/replication/100":          fmt.Sprintf(`{"version":1,"node":"n1","copies":{"n2":{"job":"100-0","time":%d}}}`, copied),
			inherited.File:                  "ha-old-copy " + copyage.Object(100, copied-1) + "\n",
		}
		if c.isInherited {
			tree[inherited.File] = "ha-old-copy " + copyage.Object(100, copied) + "\n"
		}
		got := planLossOfN1(t, "vm:100", tree)
		if (got.Target == "n2") != c.isUsed || strings.Contains(got.Obstacle, "pvesr activate 100") == c.isUsed {
			t.Errorf("%s: got %+v, want the copy used: %t", name, got, c.isUsed)
		}
	}
}
