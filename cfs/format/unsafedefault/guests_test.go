package unsafedefault

import (
	"slices"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/view"
)

func TestAGuestWithAMissingProfileIsRecordedToo(t *testing.T) {
	const on = "[OPTIONS]\nenable: 1\n"
	tree := view.New(fstest.MapFS{}).With(map[string][]byte{
		"firewall/cluster.fw": []byte(on), "firewall/100.fw": []byte(on), "ha/resources.cfg": []byte("ct: 100\n"),
		"nodes/n1/lxc/100.conf": []byte("use: gone\nnet0: name=eth0,bridge=vmbr0,firewall=1\nmp0: /srv,mp=/srv\n"),
	})
	got, err := Inherited(tree, func(*Default) bool { return true })
	for _, want := range []inherited.Entry{{Kind: inherited.UnfilteredTags, Object: "100/net0"}, {Kind: inherited.HALocalPath, Object: "100/mp0"}} {
		if err != nil || !slices.Contains(got, want) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	}
}
