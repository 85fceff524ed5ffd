package guest

import (
	"testing"

	"etcpve/cfs/layout"
)

const someUID = "abcdefghij234567klmn"

func TestBothKindsReadAnIdentity(t *testing.T) {
	for kind, content := range map[layout.Kind]string{
		layout.QEMU: "lock: import\nmeta: creation-qemu=11.1.3,ctime=1795600000,rtime=1795600000123,uid=" + someUID + "\n",
		layout.LXC:  "meta: ctime=1795600000,rtime=1795600000123,uid=" + someUID + "\n",
	} {
		content += "\n[old]\nmeta: uid=" + NewUID() + "\nsnaptime: 1\n"
		c, problems := Parse(kind, 100, content)
		want := Identity{UID: someUID, Registered: 1795600000123}
		if len(problems) > 0 || c.Main.Identity() != want || IdentityIn(content) != want {
			t.Errorf("%s: identity %v, in the text %v, problems %v, want %v", kind, c.Main.Identity(), IdentityIn(content), problems, want)
		}
	}
}

func TestSetIdentityKeepsTheOtherParts(t *testing.T) {
	for _, c := range []struct {
		meta string
		id   Identity
		want string
	}{
		{"", Identity{someUID, 5}, "rtime=5,uid=" + someUID},
		{"ctime=1,uid=" + NewUID() + ",zone=x", Identity{someUID, 5}, "ctime=1,rtime=5,uid=" + someUID + ",zone=x"},
		{"ctime=1,rtime=5,uid=" + someUID, Identity{}, "ctime=1"},
		{"rtime=5,uid=" + someUID, Identity{}, ""},
		{"", Identity{}, ""},
	} {
		section := NewSection()
		if c.meta != "" {
			section.Set("meta", c.meta)
		}
		section.SetIdentity(c.id)
		if got, has := section.Lookup("meta"); got != c.want || has != (c.want != "") {
			t.Errorf("%q with %v = %q, want %q", c.meta, c.id, got, c.want)
		}
	}
}

func TestNewUID(t *testing.T) {
	if a, b := NewUID(), NewUID(); !IsUID(a) || a == b {
		t.Errorf("NewUID returned %q and %q, want two different uids", a, b)
	}
}
