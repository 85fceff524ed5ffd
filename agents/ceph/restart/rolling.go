package restart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/lock"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/cephcluster"
)

// progressClaim lists the daemons that an unfinished rolling restart has restarted.
const progressClaim = "restarted"

// harmless are the warnings that say nothing about the redundancy of the data.
var harmless = []string{
	"BLUESTORE_DISK_SIZE_MISMATCH", "BLUESTORE_SLOW_OP_ALERT",
	"DAEMON_OLD_VERSION", "LARGE_OMAP_OBJECTS", "MON_CLOCK_SKEW", "OSD_FLAGS", "OSD_UPGRADE_FINISHED", "PG_NOT_DEEP_SCRUBBED", "PG_NOT_SCRUBBED",
	"POOL_APP_NOT_ENABLED", "RECENT_CRASH", "TELEMETRY_CHANGED",
}

// harmlessFlags are the cluster-wide flags under which a restart is safe.
var harmlessFlags = []string{"noautoscale", "nodeep-scrub", "noout", "noscrub", "notieragent"}

// checkHealth returns a *state.Waiting while the cluster's health forbids the next restart.
func checkHealth(c *state.Cluster, force bool) error {
	var problems []string
	for _, name := range slices.Sorted(maps.Keys(c.Status.Health.Checks)) {
		check := c.Status.Health.Checks[name]
		tolerated := force || check.Muted || slices.Contains(harmless, name)
		if name == "OSDMAP_FLAGS" && !slices.ContainsFunc(cephcluster.Flags, func(flag string) bool { return c.OSDMap.HasFlag(flag) && !slices.Contains(harmlessFlags, flag) }) {
			tolerated = true
		}
		// Keys of an old type are an error from Ceph 19.2.6 on, and can be replaced only after the upgrade.
		isAboutKeys := strings.HasPrefix(name, "AUTH_INSECURE_")
		if !isAboutKeys && (check.Severity == "HEALTH_ERR" || !tolerated) {
			problems = append(problems, name+": "+check.Summary.Message)
		}
	}
	if len(problems) > 0 {
		return state.Waitf("the cluster is not healthy (%s)", strings.Join(problems, "; "))
	}
	return nil
}

// A target is a daemon that a rolling restart visits.
type target struct {
	cephcluster.Daemon
	node, version string
}

// targets returns the running daemons that the task selects, in the order of their restarts.
func (j job) targets(ctx context.Context, c *state.Cluster) (all []target, err error) {
	for _, kind := range order {
		if only := j.request.Params["service-type"]; only != "" && only != kind {
			continue
		}
		metadata, err := client.Query[[]state.Metadata](ctx, j.Ceph, kind+" metadata", nil)
		if err != nil {
			return nil, err
		}
		var ofKind []target
		for _, m := range metadata {
			t := target{cephcluster.Daemon{Type: kind, ID: m.Name}, m.Node(), m.Version}
			if kind == cephcluster.OSDDaemon {
				t.Daemon = state.OSDDaemon(m.ID)
			}
			if only := j.request.Params["only-node"]; isRunning(c, t.Daemon) && (only == "" || only == t.node) {
				ofKind = append(ofKind, t)
			}
		}
		slices.SortFunc(ofKind, func(a, b target) int {
			return cmp.Or(activeLast(c, a)-activeLast(c, b), cmp.Compare(a.node, b.node), byOrder(a.Daemon, b.Daemon))
		})
		all = append(all, ofKind...)
	}
	return all, nil
}

// isRunning also counts a metadata server that is changing its role.
func isRunning(c *state.Cluster, d cephcluster.Daemon) bool {
	if d.Type == cephcluster.MDS {
		_, runs := c.MDS(d.ID)
		return runs
	}
	return c.IsUp(d)
}

// activeLast sorts standbys first, so that the active role moves only once.
func activeLast(c *state.Cluster, t target) int {
	server, _ := c.MDS(t.ID)
	if t.Type == cephcluster.Mgr && c.MgrMap.Active == t.ID || t.Type == cephcluster.MDS && server.State == "up:active" {
		return 1
	}
	return 0
}

// oneAtATime returns a task that starts on a healthy cluster, and only while no other rolling restart runs.
func oneAtATime(do func(job, context.Context, *state.Cluster) error) func(job, context.Context) error {
	return func(j job, ctx context.Context) (err error) {
		held, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		waiting, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		release, err := lock.Hold(waiting, j.Node.Tree, "ceph-rolling-restart", cancel)
		if errors.Is(err, lock.ErrTimeout) {
			return errors.New("another rolling restart is running")
		} else if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, release()) }()
		c, err := state.Read(held, j.Ceph)
		if err != nil {
			return err
		}
		if err := checkHealth(c, j.flag("force")); err != nil {
			return fmt.Errorf("%w; force overrides warnings", err)
		}
		return do(j, held, c)
	}
}

// restartAll restarts the daemons that the task selects, following Ceph's procedure for an upgrade.
func (j job) restartAll(ctx context.Context, c *state.Cluster) error {
	targets, err := j.targets(ctx, c)
	if err != nil {
		return err
	}
	var done []string
	if j.flag("resume") {
		done = strings.Fields(c.Claims[progressClaim])
	}
	for i, t := range targets {
		switch {
		case slices.Contains(done, t.String()):
			j.log.Printf("%s on %s has been restarted already", t, t.node)
			continue
		case j.flag("dry-run"):
			j.log.Printf("would restart %s on %s (%s)", t, t.node, t.version)
			continue
		}
		if t.Type == cephcluster.MDS && !j.isKnownToBeCurrent(ctx, t) {
			if err := j.reduceToOneServer(ctx); err != nil {
				return err
			}
		}
		j.log.Printf("%s on %s (%d of %d)", t, t.node, i+1, len(targets))
		if err := j.visit(ctx, t); err != nil {
			return err
		}
		done = append(done, t.String())
		if err := j.run(ctx, state.Claim(progressClaim, strings.Join(done, " "))); err != nil {
			return err
		}
	}
	if j.flag("dry-run") {
		return nil
	}
	return errors.Join(j.run(ctx, state.Unclaim(progressClaim)), j.restoreServers(ctx), j.adviseOnUpgrade(ctx))
}

// isKnownToBeCurrent reports whether only-outdated will skip a daemon, judging by this node's packages.
func (j job) isKnownToBeCurrent(ctx context.Context, t target) bool {
	installed, err := j.Machine.Version(ctx, t.Type)
	return j.flag("only-outdated") && err == nil && installed == t.version
}

// adviseOnUpgrade names the steps of an upgrade that are left to the operator.
func (j job) adviseOnUpgrade(ctx context.Context) error {
	return j.await(ctx, electionTimeout, func(c *state.Cluster) error {
		if osds := c.OSDRelease(); osds > 0 && osds < c.MonMap.MinRelease {
			j.log.Printf("once all OSDs run Ceph %d, finish the upgrade with 'ceph osd require-osd-release %s'", c.MonMap.MinRelease, state.ReleaseName(c.MonMap.MinRelease))
		}
		if c.MonMap.ServiceCipher.Name == cephcluster.KeyTypeAES {
			j.log.Printf("once all daemons are upgraded, replace their insecure keys with the task cephrotatekeys")
		}
		return nil
	})
}

// visit has a daemon restarted by its node, and waits until the cluster has recovered.
func (j job) visit(ctx context.Context, t target) error {
	limit := j.timeout(upTimeout)
	params := map[string]string{"timeout": fmt.Sprint(limit.Seconds()), "set-noout": cmp.Or(j.request.Params["set-noout"], "1")}
	if j.flag("only-outdated") {
		params["unless-version"] = t.version
	}
	if j.request.Type == "cephrotatekeys" {
		params["rotate-key"] = "1"
	}
	asking := task.Asking{Tree: j.Node.Tree, Node: t.node, Line: func(line string) { j.log.Printf("  %s", line) }}
	err := asking.Do(ctx, task.Request{Type: "cephrestart", ID: t.String(), User: j.request.User, Params: params})
	if err == nil {
		err = j.await(ctx, limit, func(c *state.Cluster) error {
			if t.Type == cephcluster.OSDDaemon { // the health lags behind
				groups, err := c.Groups(ctx, j.Ceph)
				if err = cmp.Or(err, state.RequireActive(groups, c.OSDMap)); err != nil {
					return err
				}
			}
			return checkHealth(c, j.flag("force"))
		})
	}
	if err != nil {
		return fmt.Errorf("%s on %s: %w", t, t.node, err)
	}
	return nil
}
