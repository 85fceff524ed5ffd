package state

import (
	"context"
	"fmt"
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
	questions atomic.Int32
}

func (m *monitors) Run(_ context.Context, c client.Command) ([]byte, error) {
	m.questions.Add(1)
	if c.Prefix == "status" {
		return fmt.Appendf(nil, `{"fsid":"f","health":{"status":%q},"osdmap":{"epoch":%d}}`, m.health, m.osdEpoch), nil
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
