package trash

import (
	"errors"
	"slices"
	"testing"
	"time"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestRestrictionsOfDeletedGroupsAndPoolsFollowAGuest(t *testing.T) {
	const users = "user:ann@pve:1:0:\ngroup:ext::\nacl:1:/vms/100:@ext:NoAccess:\nacl:1:/pool/hid:ann@pve:NoAccess:\n"
	records := &kept.Records{List: []*kept.Record{
		{Object: "group:ext", Deleted: 1, Replaced: 2, Members: []string{"ann@pve"}, Entries: []kept.Entry{"acl:1:/vms/100:@ext:NoAccess"}},
		{Object: "pool:hid", Deleted: 1, Members: []string{"/vms/100"}, Entries: []kept.Entry{"acl:1:/pool/hid:ann@pve:NoAccess"}},
	}}
	tree := pvefs.At(t.TempDir())
	bin := Dir(t.Context(), tree)
	if err := errors.Join(bin.Files.MakeDir("priv"), bin.Files.MakeDir(kept.Dir), bin.replace(kept.AccessFile, records.Bytes()), bin.replace(user.File, []byte(users))); err != nil {
		t.Fatal(err)
	}
	e, err := bin.Keep(layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}, []byte("memory: 16\n"), Author{Name: "root@pam", Time: time.Now()})
	if err == nil {
		err = bin.Follow(e, layout.Guest{VMID: 101, Node: "n1", Kind: layout.QEMU})
	}
	after := Dir(t.Context(), tree).View
	content, e1 := after.Text(user.File)
	stored, e2 := after.Read(kept.AccessFile)
	records, e3 := kept.ParseRecords(stored)
	if err := errors.Join(err, e1, e2, e3); err != nil {
		t.Fatal(err)
	}
	effective, isBound := records.Apply(content), false
	for group := range effective.Limit.Users["ann@pve"].Groups {
		isBound = isBound || effective.Limit.Grants()[user.Grant{Path: "/vms/101", Who: "@" + group, Role: user.NoAccess}]
	}
	if pools := effective.LimitPools["/vms/101"]; !isBound || !slices.Equal(pools, []string{"hid"}) {
		t.Errorf("under the new VMID, the earlier group's NoAccess binds: %t, and the deleted pools are %q; want true and hid", isBound, pools)
	}
}
