package ceph

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
)

// serviceCaps are the rights of managers and metadata servers.
var serviceCaps = map[string][]string{
	cephcluster.Mgr: {"mon", "allow profile mgr", "osd", "allow *", "mds", "allow *"},
	cephcluster.MDS: {"mon", "allow profile mds", "mgr", "allow profile mds", "osd", "allow rwx", "mds", "allow *"},
}

// createService creates a manager or metadata server. Its entry in ceph.conf says that it is complete.
func (a *Agent) createService(ctx context.Context, action plan.Action) error {
	d := action.Daemon
	key, err := keyring.Ensure(ctx, a.ceph, d.String(), serviceCaps[d.Type]...)
	if err != nil {
		return err
	}
	if err := a.Machine.Save(filepath.Join(a.Machine.Dir(d), "keyring"), key.String()); err != nil {
		return err
	}
	if d.Type == cephcluster.Mgr && a.Machine.NeedsManagerWorkaround(ctx) {
		// These modules fail as bcrypt does. The manager would load them even if they are disabled.
		if err := a.run(ctx, client.Command{Prefix: "mgr module disable", Args: client.Args{"module": "restful"}},
			client.Command{Prefix: "config set", Args: client.Args{"who": d.String(), "name": "mgr_disabled_modules", "value": "restful,dashboard"}}); err != nil {
			return err
		}
	}
	return a.editConf(ctx, func(conf *cephconf.File) error {
		conf.Set(d.String(), "host", a.Node)
		return nil
	})
}

// removeService removes a manager or metadata server of this node, or of one that is offline.
func (a *Agent) removeService(ctx context.Context, action plan.Action) error {
	d := action.Daemon
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		if d.Type == cephcluster.MDS { // no guest needs a manager
			if err := a.guard.MayStop(ctx, c, d); err != nil {
				return err
			}
		}
		if _, err := os.Stat(a.Machine.Dir(d)); err == nil {
			a.attempts.forgetStart(d)
			if err := a.Machine.Retire(ctx, d); err != nil {
				return err
			}
		}
		if c.IsUp(d) {
			if err := a.guard.MarkDown(ctx, d); err != nil {
				return err
			}
		}
		err := a.editConf(ctx, func(conf *cephconf.File) error {
			conf.DeleteSection(d.String())
			return nil
		})
		if err != nil {
			return err
		}
		if err := keyring.Delete(ctx, a.ceph, d.String()); err != nil {
			return err
		}
		return os.RemoveAll(a.Machine.Dir(d))
	})
}

func (a *Agent) start(ctx context.Context, action plan.Action) error {
	d := action.Daemon
	if !a.attempts.beginStart(d) {
		return fmt.Errorf("the daemon has exited right after its start; %s", a.Machine.ExitHint(d))
	}
	var err error
	if d.Type == cephcluster.OSDDaemon {
		err = a.disks.Activate(ctx, action.Record)
	}
	if err == nil { // without monitors a sound daemon exits too, so such a start does not count
		err = a.Machine.StartUnlessHeld(ctx, d, a.snapshot.Load() != nil)
	}
	if err != nil {
		a.attempts.forgetStart(d)
	}
	return err
}

func (a *Agent) stop(ctx context.Context, action plan.Action) error {
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		if err := a.guard.MayStop(ctx, c, action.Daemon); err != nil {
			return err
		}
		return a.stopNow(ctx, action.Daemon, "")
	})
}

// stopNow stops a daemon whose stop has been found safe.
func (a *Agent) stopNow(ctx context.Context, d cephcluster.Daemon, hold string) error {
	a.attempts.forgetStart(d)
	if err := a.Machine.Stop(ctx, d, hold); err != nil {
		return err
	}
	return a.guard.MarkDown(ctx, d)
}
