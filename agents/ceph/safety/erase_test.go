package safety

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
)

// undrained is a Ceph whose one placement group is in this state, and that can drain no OSD.
type undrained string

func (group undrained) Run(_ context.Context, c client.Command) ([]byte, error) {
	switch {
	case c.Prefix == "pg dump":
		return fmt.Appendf(nil, `{"pg_ready":true,"pg_stats":[{"pgid":"1.0","state":%q,"acting":[1],"reported_epoch":"10"}]}`, group), nil
	case c.Prefix == "osd safe-to-destroy" && c.Args["format"] == "plain": // with JSON, Ceph reports success
		return nil, syscall.EAGAIN
	}
	return nil, nil
}

func TestMayErase(t *testing.T) {
	for _, c := range []struct {
		name   string
		up, in int
		group  undrained
		change func(*state.Cluster)
		want   bool
	}{
		{"running and clean", 1, 1, "active+clean", nil, true},
		{"running and degraded", 1, 1, "active+degraded", nil, false},
		{"still draining", 1, 0, "active+clean+remapped", nil, false},
		{"dead in the smallest cluster", 0, 0, "active+undersized+degraded", nil, true},
		{"dead and needed", 0, 0, "down", nil, false},
		{"dead during recovery", 0, 0, "active+recovering", nil, false},
		{"unfound objects", 0, 0, "active", func(c *state.Cluster) { c.Status.PGMap.Unfound = 1 }, false},
		{"no manager", 1, 1, "active+clean", func(c *state.Cluster) { c.MgrMap.Available = false }, false},
		{"a report from before a restart", 1, 1, "active+clean", func(c *state.Cluster) { c.OSDMap.OSDs[1].UpFrom = 11 }, false},
		{"a report from before a failure", 1, 1, "active+clean", func(c *state.Cluster) { c.OSDMap.OSDs[1].Up = 0 }, false},
		{"only the manager's pool", 1, 0, "down", func(c *state.Cluster) { c.OSDMap.Pools[0].Name = ".mgr" }, true},
	} {
		cluster := &state.Cluster{
			MgrMap: state.MgrMap{Available: true},
			OSDMap: state.OSDMap{OSDs: []state.OSD{{Up: c.up, In: c.in}, {Number: 1, Up: 1, In: 1}}, Pools: []state.Pool{{Number: 1, Name: "vm"}}},
		}
		if c.change != nil {
			c.change(cluster)
		}
		if err := (Guard{Ceph: c.group}).MayErase(t.Context(), cluster, cluster.OSDMap.OSDs[0]); (err == nil) != c.want {
			t.Errorf("%s: got %v, want consent %t", c.name, err, c.want)
		}
	}
}
