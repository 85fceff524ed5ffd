package ceph

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/osddisk"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/cfs/format"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// bootTimeout is how long after the agents' start guests wait for Ceph. Then they are started anyway.
const bootTimeout = 10 * time.Minute

// A Gate holds back the guests that have volumes on Ceph until it serves I/O after a boot.
type Gate struct {
	Tree    pvefs.Tree
	Machine *daemon.Machine
	Began   time.Time
	Log     *slog.Logger

	open atomic.Bool
}

// Await returns when a guest may be started: at once unless it has a volume on this Ceph cluster.
func (g *Gate) Await(ctx context.Context, vmid uint32) {
	remaining := time.Until(g.Began.Add(bootTimeout))
	if g.open.Load() || remaining <= 0 {
		return
	}
	pools, waits := g.poolsOf(vmid)
	if !waits {
		return
	}
	ceph, logged := client.New(g.Tree), false
	defer ceph.Close()
	err := state.Await(ctx, remaining, func() error {
		err := g.check(ctx, ceph, pools)
		if state.IsTemporary(err) && !logged {
			logged = true
			g.Log.Info("guest waits for Ceph", "vmid", vmid, "reason", err)
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		g.open.Store(true)
		g.Log.Warn("guests no longer wait for Ceph", "err", err)
	}
}

// poolsOf returns the RBD pools of a guest's volumes, and whether it uses the cluster at all.
func (g *Gate) poolsOf(vmid uint32) (pools []string, uses bool) {
	v := view.Of(g.Tree)
	storages, _ := storagecfg.Read(v) // the start reports a file that cannot be read
	storages = slices.DeleteFunc(storages, func(s plan.Storage) bool { return !s.IsLocal() })
	if len(storages) == 0 {
		return nil, false
	}
	at, _, e1 := v.Locate(vmid)
	content, e2 := v.Text(at.Path())
	if e1 != nil || e2 != nil { // it may have a volume there
		return nil, true
	}
	for _, r := range format.Scan(at.Path(), content).Refers {
		for _, s := range storages {
			if r.To.Kind == format.Volume && strings.HasPrefix(r.To.ID, s.ID+":") {
				pools, uses = append(pools, s.Pool, s.DataPool), true
			}
		}
	}
	return pools, uses
}

// check returns nil once the pools serve I/O. After a cold start the monitors still list all OSDs
// as up and all groups as active, so it asks the local OSDs themselves and wants current reports.
func (g *Gate) check(ctx context.Context, ceph client.Commander, pools []string) error {
	c, err := state.Read(ctx, ceph)
	if err != nil {
		return err
	}
	groups, err := c.Groups(ctx, ceph)
	if err != nil {
		return err
	}
	for _, pool := range c.OSDMap.Pools {
		if _, cephFS := pool.Applications["cephfs"]; !slices.Contains(pools, pool.Name) && !cephFS {
			groups = slices.DeleteFunc(groups, func(pg state.Group) bool { return pg.IsInPool(pool.Number) })
		}
	}
	records, err := osddisk.Store{Machine: g.Machine}.Records()
	if err != nil {
		return err
	}
	for _, r := range records {
		if o, _ := c.OSDMap.OSDWithUUID(r.UUID); o.Up == 1 && !g.Machine.IsServing(o.Daemon()) {
			return state.Waitf("%s has not started yet", o.Daemon())
		}
	}
	return state.RequireActive(groups, c.OSDMap)
}
