package methods

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/ha"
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

func TestTheTaskOfAMigrationEndsWithIt(t *testing.T) {
	for node, want := range map[string]string{"n2": "<nil>", "n1": "service 'vm:100' is in the state started on node 'n1'"} {
		tr := files.Tree{Root: pvefs.At(t.TempDir())}
		if err := errors.Join(tr.Write("nodes/n1/qemu-server/100.conf", ""), tr.Write("nodes/n2/config", ""), tr.Write(files.Resources, "vm: 100\n")); err != nil {
			t.Fatal(err)
		}
		guestlist.Write(t, tr.Root)
		synctest.Test(t, func(t *testing.T) {
			decide := func(s ha.Service) {
				if err := tr.WriteJSON(files.Status, ha.ManagerStatus{Timestamp: time.Now().Unix(), Services: map[string]*ha.Service{"vm:100": &s}}); err != nil {
					t.Fatal(err)
				}
			}
			decide(ha.Service{State: ha.Started, Node: "n1", Running: true})
			ended := make(chan error, 1)
			go func() {
				ended <- Tasks(tr.Root)[Migrate](t.Context(), task.Request{ID: "100", Params: map[string]string{"target": "n2"}}, &task.Log{})
			}()
			for _, s := range []ha.Service{{State: ha.Migrate, Node: "n1", Target: "n2"}, {State: ha.Started, Node: node}, {State: ha.Started, Node: node, Running: true}} {
				time.Sleep(time.Second)
				if synctest.Wait(); len(ended) > 0 {
					t.Fatalf("the task has ended with %v before the state %+v", <-ended, s)
				}
				decide(s)
				if err := tr.Write(files.Commands, ""); err != nil {
					t.Fatal(err)
				}
			}
			if got := fmt.Sprint(<-ended); !strings.HasPrefix(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
