package transaction

import (
	"errors"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rights"
	"etcpve/cfs/layout"
)

func TestTheDeadlineKeepsWhatTheRequesterMayNoLongerChange(t *testing.T) {
	c := newCluster(t)
	c.save(files{vm: "memory: 32\n", "datacenter.cfg": "keyboard: de\n"})
	c.requester = "joe@pve"
	c.saveUnconfirmed(files{vm: "memory: 64\n", "firewall/100.fw": "[OPTIONS]\nenable: 1\n", "datacenter.cfg": "keyboard: fr\n"})
	c.Authorize = func(string, rights.Rollback) (map[string]string, error) {
		return nil, errors.New("no agent")
	}
	c.now = c.now.Add(time.Minute)
	if c.rollBackDue(); !c.IsPending("a") {
		t.Fatalf("the transaction has ended without a check: %q", c.warnings)
	}
	c.Authorize = func(requester string, r rights.Rollback) (map[string]string, error) {
		if requester != "joe@pve" || len(r.Changes) != 3 {
			t.Errorf("asked for %s and %d changes, want joe@pve and 3", requester, len(r.Changes))
		}
		return map[string]string{vm: "revoked"}, nil
	}
	log := c.passDeadline()
	if c.read(vm) != "memory: 64\n" || c.read("firewall/100.fw") == "" || c.read("datacenter.cfg") != "keyboard: de\n" {
		t.Errorf("got %q, %q and %q, want only datacenter.cfg rolled back", c.read(vm), c.read("firewall/100.fw"), c.read("datacenter.cfg"))
	}
	if want := vm + ": joe@pve may no longer make this change: revoked"; !strings.Contains(log, want) {
		t.Errorf("the log has %q, want %q", log, want)
	}
}

func TestTheRequesterIsJudgedByTheRightsThatTheRollbackReturns(t *testing.T) {
	const users, own, other = "user:joe@pve:1:0::::::\n", "acl:1:/:joe@pve:Administrator:\n", "acl:1:/vms:joe@pve:PVEVMAdmin:\n"
	c := newCluster(t)
	c.save(files{"user.cfg": users + own + other})
	c.requester = "joe@pve"
	c.saveUnconfirmed(files{"user.cfg": users + other})
	c.save(files{"user.cfg": users})
	var asked string
	c.Authorize = func(_ string, r rights.Rollback) (map[string]string, error) {
		asked = string(r.Users)
		return nil, nil
	}
	if c.passDeadline(); !strings.Contains(asked, own) || strings.Contains(asked, other) {
		t.Errorf("asked with %q, want the entry that the transaction has removed, and not the one revoked later", asked)
	}
}

func TestARollbackFollowsARenumberedGuest(t *testing.T) {
	const (
		renumbered = "nodes/n1/qemu-server/200.conf"
		users      = "user:joe@pve:1:0::::::\n"
	)
	c := newCluster(t)
	c.save(files{vm: "memory: 32\nscsi0: sa:100/vm-100-disk-0.raw\n", "user.cfg": users})
	c.saveUnconfirmed(files{vm: "memory: 64\n", "firewall/100.fw": "[OPTIONS]\nenable: 1\n",
		"user.cfg": users + "acl:1:/vms/100:joe@pve:PVEVMAdmin:\n", "ha/resources.cfg": "vm: 100\n"})
	c.save(files{vm: "memory: 64\nname: other\n", "priv/inventory/100": `{"identity":{"guest":"second"}}`, "firewall/100.fw": "",
		renumbered: "memory: 64\n", "priv/inventory/200": `{"identity":{"guest":"first"}}`, "firewall/200.fw": "[OPTIONS]\nenable: 1\n",
		"user.cfg": users + "acl:1:/vms/200:joe@pve:PVEVMAdmin:\n", "ha/resources.cfg": "vm: 200\n"})
	log := c.passDeadline()
	for path, want := range (files{renumbered: "memory: 32\nscsi0: sa:200/vm-200-disk-0.raw\n", vm: "memory: 64\nname: other\n",
		"firewall/200.fw": "", "user.cfg": users, "ha/resources.cfg": ""}) {
		if got := c.read(path); got != want {
			t.Errorf("%s: got %q, want %q; the log has %q", path, got, want, log)
		}
	}
}

func TestARollbackTakesNoGuestFromAnOfflineNode(t *testing.T) {
	const moved = "nodes/n2/qemu-server/100.conf"
	for _, c := range []struct{ offline, holder, want string }{{"n2", "n2", moved}, {"n2", "n1", vm}, {"n3", "n2", vm}} {
		cluster := newCluster(t)
		cluster.IsOffline = func(node string) bool { return node == c.offline }
		h := header{Format: recordFormat, Node: "n1", Timeout: time.Minute, Deadline: cluster.now.Add(time.Minute)}
		record := must(encodeRecord(h, []edit{{Path: moved, From: vm, Old: []byte("memory: 32\n"), New: []byte("memory: 64\n")}}))
		cluster.save(files{moved: "memory: 64\n", pendingPrefix + "a": string(record),
			holding.Path(100): string(holding.Record{Node: c.holder, Kind: layout.QEMU, State: holding.Running}.Format(nil))})
		log := cluster.passDeadline()
		if cluster.read(c.want) != "memory: 32\n" || strings.Contains(log, "stays on node n2") != (c.want == moved) {
			t.Errorf("%+v: that file has %q, and the log %q", c, cluster.read(c.want), log)
		}
	}
}
