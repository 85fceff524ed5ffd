// Package restart runs the tasks that start, stop and restart Ceph's daemons, on one node or one
// after the other in the whole cluster.
package restart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/safety"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/layout/pvefs"
)

// upTimeout is how long a daemon may take to come back, unless the task says otherwise.
const upTimeout = 10 * time.Minute

// askTimeout is how long a single task waits for Ceph's consent. Reports are a few seconds old.
const askTimeout = 15 * time.Second

// electionTimeout is how long the monitors may be busy with an election.
const electionTimeout = 30 * time.Second

// order is that in which daemons are restarted. It is that of Ceph's upgrade procedure.
var order = []string{cephcluster.Mon, cephcluster.Mgr, cephcluster.OSDDaemon, cephcluster.MDS}

// A Node runs the tasks of one node.
type Node struct {
	Tree    pvefs.Tree
	Name    string
	Machine *daemon.Machine
}

// A job is one running task.
type job struct {
	Node
	safety.Guard
	request task.Request
	log     *task.Log
}

// Tasks returns the handlers.
func (n Node) Tasks() map[string]task.Handler {
	handler := func(do func(job, context.Context) error) task.Handler {
		return func(ctx context.Context, r task.Request, log *task.Log) error {
			ceph := client.New(n.Tree)
			defer ceph.Close()
			return do(job{n, safety.Guard{Tree: n.Tree, Ceph: ceph}, r, log}, ctx)
		}
	}
	each := func(do func(job, context.Context, cephcluster.Daemon) error) task.Handler {
		return handler(func(j job, ctx context.Context) error { return j.forEach(ctx, do) })
	}
	return map[string]task.Handler{
		"cephstart": each(job.start), "cephstop": each(job.stop), "cephrestart": each(job.restart),
		"cephrestartbulk": handler(oneAtATime(job.restartAll)), "cephrotatekeys": handler(job.rotateOrPrepare),
	}
}

func (j job) flag(key string) bool { return j.request.Params[key] == "1" }

func (j job) timeout(preset time.Duration) time.Duration {
	seconds, _ := strconv.Atoi(j.request.Params["timeout"])
	return cmp.Or(time.Duration(seconds)*time.Second, preset)
}

func byOrder(a, b cephcluster.Daemon) int {
	return cmp.Or(slices.Index(order, a.Type)-slices.Index(order, b.Type), len(a.ID)-len(b.ID), cmp.Compare(a.ID, b.ID))
}

// forEach acts on the local daemons that the task's id names.
func (j job) forEach(ctx context.Context, do func(job, context.Context, cephcluster.Daemon) error) error {
	local, err := j.Machine.List(ctx)
	if err != nil {
		return err
	}
	var chosen []cephcluster.Daemon
	for d := range local {
		if slices.Contains([]string{d.String(), d.Type, "ceph.target"}, j.request.ID) {
			chosen = append(chosen, d)
		}
	}
	if len(chosen) == 0 {
		return fmt.Errorf("node %s has no Ceph daemon '%s'", j.Name, j.request.ID)
	}
	slices.SortFunc(chosen, byOrder)
	if j.request.Type == "cephstop" { // the others need a monitor and a manager to be asked about
		slices.Reverse(chosen)
	}
	for _, d := range chosen {
		if err := do(j, ctx, d); err != nil {
			return fmt.Errorf("%s: %w", d, err)
		}
	}
	return nil
}

func (j job) start(ctx context.Context, d cephcluster.Daemon) error {
	j.log.Printf("starting %s", d)
	return j.Machine.Start(ctx, d)
}

func (j job) stop(ctx context.Context, d cephcluster.Daemon) error {
	stop := func(ctx context.Context) error {
		j.log.Printf("stopping %s", d)
		return j.Machine.Stop(ctx, d, daemon.HeldByTask)
	}
	if j.flag("force") {
		return stop(ctx)
	}
	return j.whenSafe(ctx, d, func(ctx context.Context, _ *state.Cluster) error {
		if err := stop(ctx); err != nil {
			return err
		}
		return j.MarkDown(ctx, d)
	})
}

func (j job) restart(ctx context.Context, d cephcluster.Daemon) error {
	if version, err := j.Machine.Version(ctx, d.Type); err == nil && version == j.request.Params["unless-version"] {
		j.log.Printf("%s runs the installed version", d)
		return nil
	}
	if j.flag("rotate-key") {
		return j.rotateKey(ctx, d)
	}
	return j.restartWith(ctx, d, func(context.Context) error { return nil })
}

// restartWith restarts a daemon, and calls whileStopped in between. The daemon is started even if that fails.
func (j job) restartWith(ctx context.Context, d cephcluster.Daemon, whileStopped func(context.Context) error) error {
	j.log.Printf("restarting %s", d)
	if j.flag("force") {
		return j.Machine.Restart(ctx, d, func() error { return whileStopped(ctx) })
	}
	if err := j.checkReturn(ctx, d); err != nil {
		return err
	}
	return j.whenSafe(ctx, d, func(ctx context.Context, c *state.Cluster) error {
		if d.Type == cephcluster.OSDDaemon && j.flag("set-noout") { // the agent takes it back
			if err := j.run(ctx, safety.SetNoout(c, j.Name, cmp.Or(safety.NooutReason(c, j.Name), safety.Restart))...); err != nil {
				return err
			}
		}
		served := j.activeGroupsOf(ctx, c, d)
		err := j.Machine.Restart(ctx, d, func() error {
			if err := j.MarkDown(ctx, d); err != nil {
				j.log.Warnf("%s: %v", d, err)
			}
			return whileStopped(ctx)
		})
		if err != nil {
			return err
		}
		if err := j.AwaitUp(ctx, d, j.timeout(upTimeout)); err != nil || len(served) == 0 {
			return err
		}
		return j.awaitGroups(ctx, served)
	})
}

// activeGroupsOf returns the IDs of the active placement groups that a daemon serves, as far as they are known.
func (j job) activeGroupsOf(ctx context.Context, c *state.Cluster, d cephcluster.Daemon) map[string]bool {
	if d.Type != cephcluster.OSDDaemon {
		return nil
	}
	groups, _ := c.Groups(ctx, j.Ceph) // an OSD that serves data is not stopped without these reports
	ids := map[string]bool{}
	for _, g := range groups {
		if g.Is("active") && g.IsCurrent(c.OSDMap) && slices.ContainsFunc(g.Acting, func(osd int) bool { return state.OSDDaemon(osd) == d }) {
			ids[g.ID] = true
		}
	}
	return ids
}

// awaitGroups waits until placement groups are active again. An OSD is up even if the others cannot reach it.
func (j job) awaitGroups(ctx context.Context, ids map[string]bool) error {
	return j.await(ctx, j.timeout(upTimeout), func(c *state.Cluster) error {
		groups, err := c.Groups(ctx, j.Ceph)
		return cmp.Or(err, state.RequireActive(slices.DeleteFunc(groups, func(g state.Group) bool { return !ids[g.ID] }), c.OSDMap))
	})
}

// checkReturn refuses to stop a daemon that could not join the cluster again, with its options or its installed version.
func (j job) checkReturn(ctx context.Context, d cephcluster.Daemon) error {
	version, err := j.Machine.Version(ctx, d.Type)
	if err != nil {
		return err
	}
	return j.await(ctx, electionTimeout, func(c *state.Cluster) error {
		return cmp.Or(j.Machine.CheckRejoin(d, c.DaemonOptions(d)), c.CheckUpgrade(d.Type, daemon.Major(version)))
	})
}

// await reads the maps until check returns nil or an error that is not temporary.
func (j job) await(ctx context.Context, limit time.Duration, check func(*state.Cluster) error) error {
	return state.Await(ctx, limit, func() error {
		c, err := state.Read(ctx, j.Ceph)
		if err != nil {
			return err
		}
		return check(c)
	})
}

// run runs commands until one fails. They must be safe to repeat, because an election can swallow an answer.
func (j job) run(ctx context.Context, commands ...client.Command) error {
	for _, command := range commands {
		err := state.Await(ctx, electionTimeout, func() error {
			_, err := j.Ceph.Run(ctx, command)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// whenSafe takes a step under the cluster's lock once Ceph agrees to the daemon's stop.
func (j job) whenSafe(ctx context.Context, d cephcluster.Daemon, step func(context.Context, *state.Cluster) error) error {
	var outcome error
	reason := ""
	err := state.Await(ctx, j.timeout(askTimeout), func() error {
		err := j.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
			// No guest needs a manager, so the only one may be restarted.
			if err := j.MayStop(ctx, c, d); err != nil && (d.Type != cephcluster.Mgr || j.request.Type == "cephstop") {
				return err
			}
			outcome = step(ctx, c)
			return nil
		})
		if state.IsTemporary(err) && err.Error() != reason {
			reason = err.Error()
			j.log.Printf("waiting: %s", reason)
		}
		return err
	})
	if state.IsTemporary(err) {
		return fmt.Errorf("it is not safe to stop it: %w; force overrides this", err)
	}
	return errors.Join(err, outcome)
}
