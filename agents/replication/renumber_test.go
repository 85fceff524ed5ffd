package replication

import (
	"errors"
	"os"
	"testing"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/fixtures/guestlist"
)

func TestACopyFollowsItsGuestToAnotherVMID(t *testing.T) {
	c := newCluster(t)
	c.keep = 2
	c.run('a', disk0, disk1)
	c.run('b', disk0, disk1)
	bin, tree := trash.Dir(t.Context(), c.node.Tree), view.Of(c.node.Tree)
	left, err := bin.Add(trash.Entry{Guest: layout.Guest{VMID: 100, Node: "n2"}, Time: time.Now(), Reason: trash.VolumeRemoved, State: trash.Stored, Volumes: []string{disk0, disk1}}, nil, nil)
	c.must(err)
	for old, name := range map[string]string{replica.Path(100): left.ReplicasPath(), "nodes/n1/qemu-server/100.conf": "nodes/n1/qemu-server/101.conf"} {
		c.must(os.Rename(c.node.Tree.Path(old), c.node.Tree.Path(name)))
	}
	c.save("nodes/n1/qemu-server/101.conf", "scsi0: disks:101/vm-101-disk-0.raw\nscsi1: disks:101/vm-101-disk-1.raw\n")
	guestlist.Write(c, c.node.Tree)
	c.must(replica.Inherit(t.Context(), c.node.Tree, 101, "n1", left))
	c.must(os.MkdirAll(c.path("101"), 0o755))
	c.must(os.Rename(c.path(disk1), c.path("101/vm-101-disk-1.raw"))) // by an attempt that was interrupted

	k := &keeper{node: c.node, guest: c.node.guest(layout.QEMU, 101)}
	c.must(errors.Join(k.followRenumbering(t.Context()), k.followRenumbering(t.Context()), k.settle(t.Context())))
	r, err := replica.Read(tree, 101)
	own := r.Copies["n2"]
	if err != nil || r.Former != nil || own.Job != "101-0" || own.Disks["scsi0"].Source != "disks:101/vm-101-disk-0.raw" || c.letters(disk0, disk1) != "--" || c.node.Catalog.IsInTrash(disk0) {
		t.Fatalf("got %+v, %v, want the copy under the new VMID alone", r, err)
	}
	c.must(k.checkCopy(t.Context(), own, false))
	c.must(c.node.Restore(t.Context(), Restoration{VMID: 101, NewID: 200, State: own.Older[0].Name(), Say: t.Logf}))
	if got := c.letters(own.Volumes()...) + c.letters("200/vm-200-disk-0.raw", "200/vm-200-disk-1.raw"); got != "bbaa" {
		t.Errorf("the copy and its older state hold %q, want bbaa", got)
	}
	c.must(os.Truncate(c.path(own.Volumes()[0]), 2*diskSize))
	if k.checkCopy(t.Context(), own, false) == nil {
		t.Error("the check does not notice a write to the renamed copy")
	}
}
