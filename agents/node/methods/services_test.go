package methods

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"etcpve/agents/kit/task"
	"etcpve/agents/node/systemd"
	"etcpve/agents/rest/resttest"
)

// A manager records the calls to systemd. The real one is in the tests of fixtures/newcomer.
type manager struct {
	told []string
	err  error
}

func (m *manager) Booted() error { return m.err }

func (m *manager) States(context.Context, ...string) (map[string]systemd.State, error) {
	if m.err != nil {
		return nil, m.err
	}
	return map[string]systemd.State{"ssh.service": {Description: "Secure shell", Active: "active", Sub: "running", File: "enabled"}}, nil
}

func (m *manager) record(call string) error {
	m.told = append(m.told, call)
	return m.err
}

func (m *manager) Run(_ context.Context, j systemd.Job) error {
	if j.NoBlock {
		j.Verb = "queue " + j.Verb
	}
	return m.record(j.Verb + " " + j.Unit)
}

func (m *manager) Enable(_ context.Context, unit string, on bool) error {
	return m.record(fmt.Sprint("enable ", unit, " ", on))
}

func (m *manager) Reload(context.Context) error { return m.record("daemon-reload") }

func TestServices(t *testing.T) {
	tree, m := resttest.NewTree(t), &manager{}
	o := Options{Tree: tree.Mount, Node: "n1", Etc: etcWith(t, nil), Systemd: m}
	s := tree.Serve(Table(o))
	s.Want([][3]string{
		{"GET /nodes/n1/services/sshd/state", `{"active-state":"active","desc":"Secure shell","name":"sshd","service":"sshd","state":"running","unit-state":"enabled"}}`, ""},
		{"POST /nodes/n1/status command=reboot", `null}`, `null,"message":"Permission check failed (/nodes/n1, Sys.PowerMgmt)"`},
	})
	for _, c := range [][3]string{{"stop", "cron", "<nil>"}, {"reload", "pveproxy", "<nil>"}, {"restart", "pve-cluster", "<nil>"},
		{"stop", "pveproxy", "essential"}, {"stop", "pve-cluster", "essential"}, {"start", "corosync", "no service"}} {
		if err := Tasks(o)[verbs[c[0]]](t.Context(), task.Request{ID: c[1]}, &task.Log{}); !strings.Contains(fmt.Sprint(err), c[2]) {
			t.Errorf("%v: %v", c, err)
		}
	}
	if got := strings.Join(m.told, ", "); got != "queue start reboot.target, stop cron.service, queue reload pveagent.service, queue restart pve-cluster.service" {
		t.Error(got)
	}
}

func TestServicesWithoutSystemd(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Systemd: &manager{err: systemd.ErrNotBooted}})).Want([][3]string{
		{"GET /nodes/n1/services", `[{"active-state":"unknown","desc":"this node was not booted with systemd`},
		{"POST /nodes/n1/services/cron/start", `null,"message":"this node was not booted with systemd`},
	})
}
