package monitoring

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/notification"
	"etcpve/cfs/layout/draft"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), draft.Save(path, []byte(content), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func TestTheClusterSendsOneNotificationForEachLastingChange(t *testing.T) {
	tree, now := t.TempDir(), time.Now()
	write(t, tree+"/ceph/cluster.cfg", "")
	var sent []string
	notify := func(_ context.Context, e notification.Event) error {
		sent = append(sent, e.Severity+": "+e.Text)
		return nil
	}
	nodes := []*Notifier{{Tree: tree, Node: "n1", Notify: notify}, {Tree: tree, Node: "n2", Notify: notify}}
	for _, step := range []struct {
		lines string
		looks int
	}{
		{"health on n1: unknown: no monitor yet", 9},
		{"health on n1: HEALTH_OK", 9},
		{"health on n1: HEALTH_ERR", 2},
		{"health on n1: HEALTH_WARN\ncheck OSD_DOWN on n1: 1 osds down", 9},
		{"", 9},
		{"health on n2: HEALTH_WARN", 9},
		{"health on n2: unknown: timeout", 9},
		{"health on n2: HEALTH_OK", 9},
	} {
		write(t, tree+"/.status/ceph/cluster.cfg", "state: applied\n"+step.lines+"\n")
		for range step.looks {
			now = now.Add(lookInterval)
			if err := errors.Join(nodes[0].look(t.Context(), now), nodes[1].look(t.Context(), now)); err != nil {
				t.Fatal(err)
			}
		}
	}
	want := []string{
		"warning: Ceph health is HEALTH_WARN (was HEALTH_OK).\n\nOSD_DOWN: 1 osds down",
		"error: Ceph does not answer (was HEALTH_WARN).\n\ntimeout",
		"info: Ceph health is HEALTH_OK (was unknown).\n",
	}
	if !slices.Equal(sent, want) {
		t.Errorf("sent %q, want %q", sent, want)
	}
}

type answer string

func (a answer) Run(context.Context, client.Command) ([]byte, error) {
	if a == "" {
		return nil, client.ErrNoAnswer
	}
	return []byte(a), nil
}

func TestACephThatDoesNotAnswerHasNoFigures(t *testing.T) {
	s := Source{Tree: t.TempDir(), Ceph: answer("")}
	resources := func() string { return fmt.Sprint(s.Resources(t.Context(), &method.Call{Rights: method.All{}})) }
	if got := resources(); got != "[]" {
		t.Errorf("without Ceph: got %s, want nothing", got)
	}
	write(t, s.Tree+"/ceph.conf", "[global]\nmon_host = 192.0.2.1\n")
	if got, want := resources(), "[map[id:ceph/ceph name:ceph status:unknown type:ceph]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	s.Ceph = answer(`{"health":{"status":"HEALTH_WARN","checks":{"PG_DEGRADED":{}}},"quorum_names":["n1"],"monmap":{"num_mons":1},
		"osdmap":{"num_osds":3,"num_up_osds":2,"num_in_osds":3},"pgmap":{"bytes_used":5,"bytes_total":9,"degraded_objects":7}}`)
	const want = "[map[checks:PG_DEGRADED degraded:7 disk:5 id:ceph/ceph maxdisk:9 misplaced:0 mons:1 mons-quorum:1 name:ceph osds:3 osds-in:3 osds-up:2 recovery-rate:0 status:HEALTH_WARN type:ceph unfound:0]]"
	if got := resources(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
