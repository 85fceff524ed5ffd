package deleted

import (
	"testing"
	"testing/fstest"
	"time"

	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func TestTheNodeOfACopyFollowsTheDeletionOfItsGuest(t *testing.T) {
	e := trash.Entry{Guest: layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}, Time: time.Now(), User: "root@pam",
		Reason: trash.Removed, State: trash.InPlace, Copies: []attachment.Copy{{Node: "n2", Volume: "local:100/vm-100-disk-0.raw"}}}
	tree := fstest.MapFS{
		".members": {Data: []byte(`{"cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1},"n3":{"online":1}}}`)},
		trash.DirOf(100) + "/20270101-000000" + trash.InfoEnding: {Data: []byte(e.String())},
	}
	for node, want := range map[string]time.Duration{"n2": copyPoll, "n3": 0} {
		a := &Agent{Node: node}
		d, err := a.Desired(view.New(tree), "100")
		if got := a.Report("100", d, Observed{Now: e.Time}, nil).Again; err != nil || got != want {
			t.Errorf("%s looks again after %s, %v; want %s", node, got, err, want)
		}
	}
}
