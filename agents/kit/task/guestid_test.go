package task

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/upid"
)

func TestARepairRunsOnlyForItsOwnGuest(t *testing.T) {
	for _, tc := range []struct{ name, note, record, want string }{
		{"same guest", "guest-id: 100=FIRST\n", `{"identity":{"guest":"FIRST"}}`, "repair"},
		{"next guest", "guest-id: 100=FIRST\n", `{"identity":{"guest":"SECOND"}}`, "release"},
		{"next guest without an ID yet", "guest-id: 100=FIRST\n", `{}`, "release"},
		{"no guest", "guest-id: 101=FIRST\nid: 101\n", `{}`, "repair"},
		{"task of an older release", "", `{"identity":{"guest":"FIRST"}}`, "repair"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			o, ran := newNode(t), make(chan string, 2)
			report := func(name string) Handler {
				return func(context.Context, Request, *Log) error { ran <- name; return nil }
			}
			o.Repairs, o.ReleaseClaims = map[string]Handler{"qmdestroy": report("repair")}, report("release")
			lost := upid.UPID{Node: "n1", PID: 1, PStart: 1, StartTime: 1, Type: "qmdestroy", ID: "100", User: "root@pam"}
			for name, text := range map[string]string{
				"nodes/n1/qemu-server/100.conf": "name: web\n",
				inventoryfile.Path(100):         tc.record,
				Dir("n1") + "/" + lost.String(): "type: qmdestroy\nid: 100\nbegun: 1\n" + tc.note,
			} {
				if err := errors.Join(os.MkdirAll(o.Tree.Path(filepath.Dir(name)), 0o755), o.Tree.Save(name, []byte(text))); err != nil {
					t.Fatal(err)
				}
			}
			defer begin(t, o)()
			awaitFile(t, o, func(f File) bool { return f.Status != "" })
			if len(ran) != 1 {
				t.Fatalf("%d handlers ran, want one", len(ran))
			}
			if got := <-ran; got != tc.want {
				t.Errorf("got the %s, want the %s", got, tc.want)
			}
		})
	}
}
