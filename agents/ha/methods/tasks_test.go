package methods

import (
	"strings"
	"testing"

	"etcpve/agents/ha/files"
	"etcpve/agents/kit/task"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

func TestTasksPassWishesOn(t *testing.T) {
	tr := files.Tree{Root: pvefs.At(t.TempDir())}
	for name, text := range map[string]string{"nodes/n1/qemu-server/100.conf": "", "nodes/n2/qemu-server/101.conf": "", files.Resources: "vm: 100\n\tstate stopped\n\n"} {
		if err := tr.Write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	guestlist.Write(t, tr.Root)
	for _, c := range []struct {
		kind, id   string
		params     map[string]string
		file, want string // without a file, an error
	}{
		{Start, "100", nil, files.Resources, "vm: 100\n\tstate started\n\n"},
		{Migrate, "100", map[string]string{"target": "n2"}, files.Commands, "migrate vm:100 n2\n"},
		{Stop, "100", map[string]string{"timeout": "60"}, files.Commands, "migrate vm:100 n2\nstop vm:100 60\n"},
		{Start, "101", nil, "", ""},
	} {
		err := Tasks(tr.Root)[c.kind](t.Context(), task.Request{Type: c.kind, ID: c.id, Params: c.params}, &task.Log{})
		if c.file == "" {
			if err == nil || !strings.Contains(err.Error(), "101") {
				t.Errorf("%+v: %v", c, err)
			}
			continue
		}
		if got, e := tr.Read(c.file); err != nil || e != nil || got != c.want {
			t.Errorf("%+v: %v, %v, file is\n%s", c, err, e, got)
		}
	}
}

func TestWhatAStoppedLRMCannotDoIsRefused(t *testing.T) {
	tr := files.Tree{Root: pvefs.At(t.TempDir())}
	for name, text := range map[string]string{
		"nodes/n1/qemu-server/100.conf": "", files.Resources: "vm: 100\n", files.Status: `{"service_status":{"vm:100":{"node":"n1","state":"freeze"}}}`,
		files.LRMStatus("n1"): `{"mode":"restart","stopped":1}`, files.LRMStatus("n2"): `{"mode":"restart","stopped":1}`,
	} {
		if err := tr.Write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	guestlist.Write(t, tr.Root)
	for _, kind := range []string{Stop, Migrate} {
		err := Tasks(tr.Root)[kind](t.Context(), task.Request{Type: kind, ID: "100", Params: map[string]string{"target": "n2"}}, &task.Log{})
		if queued, _ := tr.Queued(); err == nil || !strings.Contains(err.Error(), "pve-ha-lrm is stopped") || len(queued) > 0 {
			t.Errorf("%s: got the error %v and the commands %q, want a refusal", kind, err, queued)
		}
	}
}
