package move

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/members"
	"etcpve/cfs/layout"
)

func TestAVMDoesNotMoveToANodeThatCannotReadIt(t *testing.T) {
	m := members.Members{Self: "n1", Protocol: members.Protocol,
		Nodes: map[string]members.Node{"older": {Online: true}, "current": {Online: true, Protocol: members.Protocol}}}
	for config, want := range map[string]string{
		"agent: 1\nmeta: creation-qemu=9.0.0,ctime=1\n":       "",
		"agent: 1,sync-time-on-resume=0\n":                    "agent: sync-time-on-resume=0",
		"meta: ctime=1,uid=abcdefghij234567klmn\n":            "meta: uid=abcdefghij234567klmn",
		"memory: 64\n\n[before]\nvga: std,from-next-year=1\n": "vga: from-next-year=1",
	} {
		c, _ := guest.Parse(layout.QEMU, 100, config)
		err := checkTargetReads(c, m, "older")
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q to an older node: got %v, want an error only about %q", config, err, want)
		}
		if err := checkTargetReads(c, m, "current"); err != nil {
			t.Errorf("%q to a current node: %v", config, err)
		}
	}
}
