package guest

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/layout"
)

func TestIneffective(t *testing.T) {
	const (
		plain     = "memory: 16\nprotection: 0\n"
		twice     = "memory: 16\nmemory: 32\n"
		snapshot  = plain + "\n[old]\nmemory: 8\nsnaptime: 1\n"
		cloudInit = plain + "\n[special:cloudinit]\nciuser: joe\n"
	)
	for _, c := range []struct {
		name, old, content, want string
		kind                     layout.Kind
	}{
		{name: "overridden", old: plain, content: "protection: 1\n" + plain, want: "1 protection"},
		{name: "overridden in another spelling", old: plain, content: "  Protection:1\n" + plain, want: "1 protection"},
		{name: "overridden in a snapshot", old: snapshot, content: strings.Replace(snapshot, "[old]\n", "[old]\nmemory: 4\n", 1), want: "5 memory"},
		{name: "the overridden line is changed", old: twice, content: "memory: 64\nmemory: 32\n", want: "1 memory"},
		{name: "an overridden line is repeated", old: twice, content: "memory: 16\n" + twice, want: "1 memory"},
		{name: "the same value", old: plain, content: "protection: 0\n" + plain},
		{name: "an append overrides", old: plain, content: plain + "memory: 32\n"},
		{name: "an old duplicate stays", old: twice, content: "cores: 2\n" + twice},
		{name: "only a snapshot has the key", old: "cores: 1\n\n[old]\nmemory: 8\n", content: "memory: 16\ncores: 1\n\n[old]\nmemory: 8\n"},
		{name: "a new guest", content: twice},
		{name: "raw keys repeat", kind: layout.LXC, old: "lxc.cap.drop: a\n", content: "lxc.cap.drop: b\nlxc.cap.drop: a\n"},

		{name: "appended to a snapshot", old: snapshot, content: snapshot + "protection: 1\n", want: "7 protection"},
		{name: "appended after an unfinished line", old: strings.TrimSpace(snapshot), content: snapshot + "cores: 2", want: "7 cores"},
		{name: "a raw key appended to a snapshot", kind: layout.LXC, old: snapshot, content: snapshot + "lxc.tty.max: 1\n", want: "7 lxc.tty.max"},
		{name: "appended to cloud-init's section", old: cloudInit, content: cloudInit + "#note\ncores: 2\n", want: "7 cores"},
		{name: "appended to the pending changes", old: plain + "[PENDING]\ncores: 2\n", content: plain + "[PENDING]\ncores: 2\nsockets: 2\n"},
		{name: "a section is appended", old: snapshot, content: snapshot + "\n[PENDING]\ncores: 2\n"},
		{name: "a key of snapshots", old: snapshot, content: snapshot + "parent: first\n"},
		{name: "a snapshot is edited", old: snapshot, content: strings.Replace(snapshot, "[old]\n", "[old]\ncores: 2\n", 1)},
	} {
		kind := layout.QEMU
		if c.kind == layout.LXC {
			kind = c.kind
		}
		var got []string
		for _, p := range Ineffective(kind, c.old, c.content) {
			got = append(got, fmt.Sprint(p.Line, " ", p.Key))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
