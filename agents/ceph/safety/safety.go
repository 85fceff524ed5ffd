// Package safety asks Ceph whether a daemon may be stopped or an OSD erased, and lets the nodes
// take such steps one at a time. No answer means no: every refusal is a *state.Waiting.
package safety

import (
	"context"
	"errors"
	"slices"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/agents/kit/lock"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// stepLock is the cluster lock of whoever adds, stops or removes a daemon, or clears noout.
const stepLock = "ceph-step"

// turnTimeout is how long a node waits for its turn before it does other work.
const turnTimeout = 10 * time.Second

// A Guard protects one cluster.
type Guard struct {
	Tree pvefs.Tree
	Ceph client.Commander
}

// Locked runs a step while no other node takes one.
func (g Guard) Locked(ctx context.Context, step func(context.Context) error) error {
	held, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	waiting, stop := context.WithTimeout(ctx, turnTimeout)
	defer stop()
	release, err := lock.Hold(waiting, g.Tree, stepLock, cancel)
	if errors.Is(err, lock.ErrTimeout) {
		return state.Waitf("another step is being taken in the cluster")
	} else if err != nil {
		return err
	}
	return errors.Join(step(held), release())
}

// Step is Locked with the maps as they are once the lock is held.
func (g Guard) Step(ctx context.Context, step func(context.Context, *state.Cluster) error) error {
	return g.Locked(ctx, func(ctx context.Context) error {
		c, err := state.Read(ctx, g.Ceph)
		if err != nil {
			return err
		}
		return step(ctx, c)
	})
}

func (g Guard) ask(ctx context.Context, prefix string, args client.Args) error {
	args["format"] = "plain" // with JSON, safe-to-destroy succeeds even when the answer is no
	if _, err := g.Ceph.Run(ctx, client.Command{Prefix: prefix, Args: args}); err != nil {
		return state.Waitf("%v", err)
	}
	return nil
}

// MayStop returns nil if the cluster keeps working without a daemon.
func (g Guard) MayStop(ctx context.Context, c *state.Cluster, d cephcluster.Daemon) error {
	ids := client.Args{"ids": []string{d.ID}}
	switch d.Type {
	case cephcluster.Mon:
		if !c.IsUp(d) {
			return nil
		}
		return g.ask(ctx, "mon ok-to-stop", ids)
	case cephcluster.Mgr:
		if c.MgrMap.Active == d.ID && len(c.MgrMap.Standbys) == 0 {
			return state.Waitf("%s is the active manager, and there is no standby", d)
		}
		return nil
	case cephcluster.MDS:
		if s, runs := c.MDS(d.ID); !runs || s.State == "up:standby" {
			return nil
		}
		err := g.ask(ctx, "mds ok-to-stop", ids)
		if err != nil && g.servesNobody(ctx, c, d) { // Ceph never agrees for the last one
			return nil
		}
		return err
	}
	if !c.IsUp(d) || hasNoData(c) { // it serves nothing
		return nil
	}
	if _, err := g.currentGroups(ctx, c); err != nil {
		return err
	}
	return g.ask(ctx, "osd ok-to-stop", ids)
}

// servesNobody reports whether the file system of a metadata server has neither a client nor an enabled storage.
func (g Guard) servesNobody(ctx context.Context, c *state.Cluster, d cephcluster.Daemon) bool {
	fs, serves := c.FileSystemOf(d.ID)
	storages, err := storagecfg.Read(view.Of(g.Tree))
	mayMount := slices.ContainsFunc(storages, func(s storagecfg.Storage) bool {
		return s.Type == "cephfs" && s.IsLocal() && !s.Disabled && (s.FS == "" || s.FS == fs.Map.Name)
	})
	return serves && err == nil && !mayMount && g.RequireNoClients(ctx, c, fs.Map.Name) == nil
}

// RequireNoClients returns nil if nobody has mounted an active file system.
func (g Guard) RequireNoClients(ctx context.Context, c *state.Cluster, name string) error {
	if !c.MgrMap.Available {
		return state.Waitf("no manager is active")
	}
	status, err := client.Query[struct{ Clients []struct{ Clients int } }](ctx, g.Ceph, "fs status", client.Args{"fs": name})
	if err != nil {
		return state.Waitf("%v", err)
	}
	for _, count := range status.Clients {
		if count.Clients > 0 {
			return state.Waitf("%d clients have mounted the file system", count.Clients)
		}
	}
	return nil
}

// hasNoData reports whether the only pool is the manager's own, which must not keep the last OSDs from being removed.
func hasNoData(c *state.Cluster) bool {
	return !slices.ContainsFunc(c.OSDMap.Pools, func(p state.Pool) bool { return !p.IsInternal() })
}

// currentGroups returns the placement groups once their reports reflect the last OSD that stopped or started.
func (g Guard) currentGroups(ctx context.Context, c *state.Cluster) ([]state.Group, error) {
	groups, err := c.Groups(ctx, g.Ceph)
	if err != nil {
		return nil, err
	}
	return groups, state.Require(groups, "reported", func(pg state.Group) bool { return pg.IsCurrent(c.OSDMap) })
}

// MayRemoveMonitor returns nil if the other monitors keep their quorum.
func (g Guard) MayRemoveMonitor(ctx context.Context, c *state.Cluster, name string) error {
	if len(c.MonMap.Mons) < 2 {
		return errors.New("the last monitor cannot be removed")
	}
	return g.ask(ctx, "mon ok-to-rm", client.Args{"id": name})
}

// IsDrained returns nil if all data of an OSD is on others. The OSD must be from the map,
// because Ceph also says yes for a number that does not exist.
func (g Guard) IsDrained(ctx context.Context, c *state.Cluster, o state.OSD) error {
	if hasNoData(c) {
		return nil
	}
	if _, err := g.currentGroups(ctx, c); err != nil {
		return err
	}
	return g.ask(ctx, "osd safe-to-destroy", client.Args{"ids": []string{o.Daemon().ID}})
}

// MayErase returns nil if no data is lost with an OSD.
//
// An OSD that is drained may always go. A cluster with as many OSDs as replicas cannot drain
// one, so there are two more cases: a running OSD that is in may be replaced while all groups
// are clean, and one that is down may go once the others serve all data and have finished
// the recovery that they can do.
func (g Guard) MayErase(ctx context.Context, c *state.Cluster, o state.OSD) error {
	notDrained := g.IsDrained(ctx, c, o)
	if notDrained == nil || o.Up == 1 && o.In == 0 {
		return notDrained
	}
	groups, err := g.currentGroups(ctx, c)
	if err != nil {
		return err
	}
	if o.Up == 1 {
		if err := state.Require(groups, "clean", func(pg state.Group) bool { return pg.Is("clean") && !pg.Is("inconsistent") }); err != nil {
			return err
		}
		if err := g.MayStop(ctx, c, o.Daemon()); err != nil {
			return state.Waitf("%v; if a pool has as many replicas as its min_size, set 'state out' to move the data to other OSDs first", err)
		}
		return nil
	}
	if unfound := c.Status.PGMap.Unfound; unfound > 0 {
		return state.Waitf("%d objects are unfound, and %s may have them", unfound, o.Daemon())
	}
	if err := state.RequireActive(groups, c.OSDMap); err != nil {
		return err
	}
	return state.Require(groups, "recovered", func(pg state.Group) bool {
		return !pg.Is("recovering", "recovery_wait", "recovery_unfound", "recovery_toofull", "backfilling", "backfill_wait", "backfill_unfound", "backfill_toofull", "inconsistent")
	})
}

// MarkDown tells the monitors that a daemon has stopped, so that the next step does not count on it.
func (g Guard) MarkDown(ctx context.Context, d cephcluster.Daemon) error {
	var err error
	switch d.Type {
	case cephcluster.OSDDaemon:
		_, err = g.Ceph.Run(ctx, client.Command{Prefix: "osd down", Args: client.Args{"ids": []string{d.ID}}})
	case cephcluster.Mgr:
		_, err = g.Ceph.Run(ctx, client.Command{Prefix: "mgr fail", Args: client.Args{"who": d.ID}})
	case cephcluster.MDS: // from Ceph 19 on, a warning about its cache or journal calls for the confirmation
		_, err = g.Ceph.Run(ctx, client.Command{Prefix: "mds fail", Args: client.Args{"role_or_gid": d.ID, "yes_i_really_mean_it": true}})
	case cephcluster.Mon: // the others notice it by themselves
		err = state.Await(ctx, time.Minute, func() error {
			status, err := client.Query[state.Status](ctx, g.Ceph, "status", nil)
			if err == nil && slices.Contains(status.Quorum, d.ID) {
				return state.Waitf("%s is still in the quorum", d)
			}
			return err
		})
	}
	return err
}

// AwaitUp waits until the monitors count a daemon as working.
func (g Guard) AwaitUp(ctx context.Context, d cephcluster.Daemon, limit time.Duration) error {
	return state.Await(ctx, limit, func() error {
		c, err := state.Read(ctx, g.Ceph)
		if err == nil && !c.IsUp(d) {
			return state.Waitf("%s is not up yet", d)
		}
		return err
	})
}
