package safety

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// withCluster runs check with the current maps, unless the tree has no Ceph.
func withCluster(ctx context.Context, tree pvefs.Tree, check func(Guard, *state.Cluster) error) error {
	if exists, err := view.Of(tree).Exists(cephconf.Path); !exists {
		return err
	}
	ceph := client.New(tree)
	defer ceph.Close()
	c, err := state.Read(ctx, ceph)
	if err != nil {
		return err
	}
	return check(Guard{Tree: tree, Ceph: ceph}, c)
}

func monitorsOf(c *state.Cluster, node string) (daemons []cephcluster.Daemon) {
	for _, m := range c.MonMap.Mons {
		if c.NodeOfMonitor(m.Name) == node {
			daemons = append(daemons, cephcluster.Daemon{Type: cephcluster.Mon, ID: m.Name})
		}
	}
	return daemons
}

// MayStopNode returns nil if Ceph keeps serving its clients without all daemons of a node at once.
func MayStopNode(ctx context.Context, tree pvefs.Tree, node string) error {
	return withCluster(ctx, tree, func(g Guard, c *state.Cluster) (err error) {
		for _, d := range append(monitorsOf(c, node), cephcluster.Daemon{Type: cephcluster.MDS, ID: node}) {
			err = errors.Join(err, g.MayStop(ctx, c, d))
		}
		var ids []string
		for _, o := range c.OSDMap.OSDs {
			if o.Up == 1 && c.Crush.HostOf(o.Number) == node {
				ids = append(ids, strconv.Itoa(o.Number))
			}
		}
		if err != nil || ids == nil || hasNoData(c) {
			return err
		}
		if _, err := g.currentGroups(ctx, c); err != nil {
			return err
		}
		return g.ask(ctx, "osd ok-to-stop", client.Args{"ids": ids})
	})
}

// stopWarningTimeout allows for placement groups that have yet to report on a new OSD map.
const stopWarningTimeout = 10 * time.Second

// StopWarning returns a warning for the operator unless MayStopNode agrees soon, and else "".
func StopWarning(ctx context.Context, tree pvefs.Tree, node string) string {
	ctx, cancel := context.WithTimeout(ctx, stopWarningTimeout)
	defer cancel()
	var reason error
	for {
		err := MayStopNode(ctx, tree, node)
		if err == nil {
			return ""
		}
		if reason == nil || ctx.Err() == nil {
			reason = err
		}
		if wait.Sleep(ctx, 2*time.Second) != nil {
			return fmt.Sprintf("do not switch node %s off yet, because Ceph cannot spare it: %s", node, reason)
		}
	}
}

// IsNodeUp returns nil if the monitors of a node work, and those of its OSDs that are in.
func IsNodeUp(ctx context.Context, tree pvefs.Tree, node string) error {
	return withCluster(ctx, tree, func(_ Guard, c *state.Cluster) (err error) {
		daemons := monitorsOf(c, node)
		for _, o := range c.OSDMap.OSDs {
			if o.In == 1 && c.Crush.HostOf(o.Number) == node {
				daemons = append(daemons, o.Daemon())
			}
		}
		for _, d := range daemons {
			if !c.IsUp(d) {
				err = errors.Join(err, state.Waitf("%s is down", d))
			}
		}
		return err
	})
}
