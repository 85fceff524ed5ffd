package state

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/ceph/client"
)

// monitors answer with a status, and count all questions.
type monitors struct {
	osdEpoch  int
	health    string
	claims    string
	questions atomic.Int32
}

func (m *monitors) Run(_ context.Context, c client.Command) ([]byte, error) {
	m.questions.Add(1)
	if c.Prefix == "status" {
		return fmt.Appendf(nil, `{"fsid":"f","health":{"status":%q},"osdmap":{"epoch":%d}}`, m.health, m.osdEpoch), nil
	}
	if c.Prefix == "config-key dump" && m.claims != "" {
		return []byte(m.claims), nil
	}
	return []byte("null"), nil
}

func TestRefreshReadsOnlyMapsThatMayHaveChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &monitors{health: "HEALTH_OK"}
		var c *Cluster
		for _, step := range []struct {
			name      string
			change    func()
			questions int32
		}{
			{"at first", func() {}, 9},
			{"another health", func() { m.health = "HEALTH_WARN" }, 1},
			{"another OSD map", func() { m.osdEpoch++ }, 9},
			{"a minute later", func() { time.Sleep(maxAge / 2) }, 1},
			{"two minutes later", func() { time.Sleep(maxAge / 2) }, 9},
		} {
			step.change()
			var err error
			if c, err = Refresh(t.Context(), m, c); err != nil {
				t.Fatal(err)
			}
			if got := m.questions.Swap(0); got != step.questions || c.Status.Health.Status != m.health || c.Status.FSID != "f" {
				t.Errorf("%s: %d questions and %+v, want %d and %s", step.name, got, c.Status, step.questions, m.health)
			}
		}
	})
}

func TestReadTakesOnlyKnownFormatsOfClaims(t *testing.T) {
	for format, isKnown := range map[string]bool{``: true, `"etcpve/format":"1",`: true, `"etcpve/format":"2",`: false, `"etcpve/format":"x",`: false} {
		c, err := Read(t.Context(), &monitors{claims: `{` + format + `"etcpve/noout/n1":"shutdown"}`})
		if (err == nil) != isKnown || isKnown && c.Claims["noout/n1"] != "shutdown" {
			t.Errorf("with %s: got %+v, %v; want the claims: %t", format, c, err, isKnown)
		}
	}
}

func TestCheckUpgrade(t *testing.T) {
	for _, c := range []struct {
		monitors  int
		osds      string
		kind      string
		installed int
		refusal   string
	}{
		{18, "reef", "osd", 18, ""},
		{18, "reef", "mon", 20, ""},
		{20, "reef", "osd", 20, ""},
		{18, "reef", "mgr", 20, "restart them first"},
		{16, "pacific", "mon", 20, "upgrade to 18 first"},
		{18, "pacific", "mon", 20, "require-osd-release"},
	} {
		cluster := Cluster{MonMap: MonMap{MinRelease: c.monitors}, OSDMap: OSDMap{RequiredRelease: c.osds}}
		if err := cluster.CheckUpgrade(c.kind, c.installed); (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
