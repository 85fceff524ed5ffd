package keeper

import (
	"iter"
	"slices"
	"testing"

	"etcpve/cfs/command"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
)

func TestWhichEntriesCountForTheNextGuest(t *testing.T) {
	const (
		vm, bob         = "nodes/n1/qemu-server/100.conf", "user:bob@pve:1:0:\n"
		acl, revoked    = "acl:1:/vms/100:ann@pve:PVEVMAdmin:\n", "acl:1:/vms/100:ann@pve:PVEVMUser:\n"
		pooled, cleared = oldAnn + "pool:web::100,1000:nas:\n", oldAnn + "pool:web::1000:nas:\n"
		old             = pooled + acl
	)
	for name, c := range map[string]struct {
		saves        []string
		counts, held int
	}{
		"the old copy":             {[]string{old}, 0, 2},
		"with an edit":             {[]string{old + bob}, 0, 2},
		"with an empty line":       {[]string{old + "\n"}, 0, 2},
		"over a later change":      {[]string{cleared + bob, "# copy\n" + old}, 0, 2},
		"again and again":          {[]string{old + bob, cleared + bob, old + bob}, 0, 2},
		"edited afterwards":        {[]string{old, old + bob}, 0, 2},
		"with a revoked entry":     {[]string{cleared + revoked + bob}, 0, 1},
		"with a new entry":         {[]string{old + "acl:1:/vms/100:ann@pve:PVEAuditor:\n"}, 1, 2},
		"NoAccess":                 {[]string{old + "acl:1:/vms/100:ann@pve:NoAccess:\n"}, 1, 2},
		"the line alone is added":  {[]string{cleared + acl}, 1, 0},
		"the VMID alone is added":  {[]string{pooled}, 1, 0},
		"a grant that is put back": {[]string{cleared + acl, cleared, cleared + acl}, 1, 0},
		"for any guest":            {[]string{old + "# for any guest with VMID 100\n"}, 2, 0},
		"for any with another one": {[]string{old + "# for any guest with VMID 1000\n"}, 0, 2},
	} {
		n, past := newNode(t, user.File, old, vm, "name: old\n"), []string{old + revoked}
		n.Past = func(string) iter.Seq[string] { return slices.Values(past) }
		n.remove(vm)
		n.save(user.File, cleared)
		n.save(vm, "name: new\n")
		for _, content := range c.saves {
			n.save(user.File, content)
			past = slices.Insert(past, 0, content)
		}
		r, err := kept.ParseRecords([]byte(n.read(kept.AccessFile)))
		n.must(err)
		pool, warnings := r.Apply(past[0]).Config.Pools["web"], r.Explain(past[0])
		if counts := n.grants() + len(pool.VMs) - 1; counts != c.counts || len(warnings) != c.held || !pool.VMs[1000] || !pool.Storages["nas"] {
			t.Errorf("%s: %d entries count, with the pool %v and the warnings %v; want %d, and %d warnings", name, counts, pool, warnings, c.counts, c.held)
		}
	}
}

func TestAnEntryThatStayedInForceBelongsToThePresentGuest(t *testing.T) {
	const vm, users = "nodes/n1/qemu-server/100.conf", oldAnn + "acl:1:/vms/100:ann@pve:PVEVMAdmin:\n"
	n := newNode(t, user.File, users, vm, "lock: create\n")
	n.remove(vm)
	n.save(vm, "name: second-try\n")
	n.save(user.File, oldAnn)
	if n.save(user.File, users); n.grants() != 1 {
		t.Errorf("got %d grants, want 1", n.grants())
	}
}

func TestOtherWaysBackOfAnOldCopyGrantNothing(t *testing.T) {
	const vm, old = "nodes/n1/qemu-server/100.conf", oldAnn + "acl:1:/vms/100:ann@pve:PVEVMAdmin:\n"
	for name, steps := range map[string]func(*node){
		"appended to a heading": func(n *node) {
			n.remove(vm)
			n.save(user.File, oldAnn)
			n.save(user.File, "# managed\n")
			e, _ := n.Tree.Lookup(user.File)
			n.commit(&command.Command{Op: command.Write, Path: user.File, Data: []byte("# managed\n" + old), Expect: e.Version})
		},
		"away while the guest goes": func(n *node) {
			n.remove(user.File)
			n.remove(vm)
			n.save(user.File, old)
		},
		"by a transaction": func(n *node) {
			n.remove(vm)
			n.save(user.File, "# later\n"+oldAnn)
			n.Keeper = n.On(n.Tree, n.Propose)
			n.save(user.File, "# later\n"+old)
		},
	} {
		n := newNode(t, user.File, old, vm, "name: old\n")
		n.Past = func(string) iter.Seq[string] { return slices.Values([]string{old}) }
		if steps(n); n.grants() != 0 {
			t.Errorf("%s: got %d grants, want none", name, n.grants())
		}
	}
}
