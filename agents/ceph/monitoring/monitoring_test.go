package monitoring

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/ceph/client"
	"etcpve/agents/kit/method"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), statefile.WriteUnsynced(path, []byte(content), 0o644)); err != nil {
		t.Fatal(err)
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
	s := Source{Tree: pvefs.At(t.TempDir()), Ceph: answer("")}
	resources := func() string { return fmt.Sprint(s.Resources(t.Context(), &method.Call{Rights: method.All{}})) }
	if got := resources(); got != "[]" {
		t.Errorf("without Ceph: got %s, want nothing", got)
	}
	write(t, s.Tree.Path("ceph.conf"), "[global]\nmon_host = 192.0.2.1\n")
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
