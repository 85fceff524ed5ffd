package ceph

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/audit"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/clusterlog"
)

// Limits of one action, and of a command that changes a map.
const (
	actionTimeout  = 30 * time.Minute
	commandTimeout = time.Minute
)

// Apply implements reconcile.Agent. An action that fails gets its own back-off and shows in the
// status of its section, so the run goes on.
func (a *Agent) Apply(ctx context.Context, _ string, action plan.Action) error {
	limited, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	err := a.apply(limited, action)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	a.attempts.record(action.Key(), err)
	if state.IsTemporary(err) {
		a.Log.Info("action waits", "agent", "ceph", "action", action.String(), "reason", err)
	} else if err != nil {
		a.Log.Error("action failed", "agent", "ceph", "action", action.String(), "err", err)
	}
	return nil
}

func (a *Agent) apply(ctx context.Context, action plan.Action) error {
	handlers := map[plan.Kind]func(context.Context, plan.Action) error{
		plan.RunCommands: a.runCommands, plan.EditSection: a.editSection, plan.RemoveSection: a.removeSection,
		plan.Initialize: a.initialize, plan.FinishBootstrap: a.finishBootstrap, plan.Adopt: a.adopt, plan.SyncConf: a.syncConf, plan.SetUpNode: a.setUpNode,
		plan.CreateFirstMonitor: a.createFirstMonitor, plan.CreateMonitor: a.createMonitor, plan.RemoveMonitor: a.removeMonitor, plan.DiscardMonitor: a.discardMonitor,
		plan.CreateService: a.createService, plan.RemoveService: a.removeService, plan.Start: a.start, plan.Stop: a.stop, plan.ClearNoout: a.clearNoout,
		plan.ClaimOSD: a.claimOSD, plan.RememberOSD: a.rememberOSD, plan.CreateOSD: a.createOSD,
		plan.StopDrained: a.stopDrained, plan.DestroyOSD: a.destroyOSD, plan.EraseOSD: a.eraseOSD,
		plan.DestroyPool: a.destroyPool, plan.FollowRename: a.followRename, plan.DestroyFS: a.destroyFS,
		plan.AddStorage: a.addStorage, plan.RepairStorageKey: a.repairStorageKey, plan.SetDataPool: a.setDataPool,
		plan.RemoveStorage: a.removeStorage, plan.WithdrawStorage: a.withdrawStorage,
	}
	handler, known := handlers[action.Kind]
	if !known {
		return fmt.Errorf("unknown action %d", action.Kind)
	}
	return handler(ctx, action)
}

func (a *Agent) runCommands(ctx context.Context, action plan.Action) error {
	if action.Content != nil {
		if now, err := a.Tree.ReadFile(cephcluster.File); err != nil || !bytes.Equal(now, action.Content) {
			return errEdited
		}
	}
	err := a.run(ctx, action.Commands...)
	if err == nil && action.Warning != "" {
		audit.Log(a.Tree, "ceph", clusterlog.Warning, "root@pam", cephcluster.File+": "+action.Warning)
	}
	return err
}

// run runs commands until one fails.
func (a *Agent) run(ctx context.Context, commands ...client.Command) error {
	for _, c := range commands {
		c.Timeout = commandTimeout
		if _, err := a.ceph.Run(ctx, c); errors.Is(err, syscall.EAGAIN) {
			return state.Waitf("%v", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// errEdited ends an action whose section is no longer what it was planned for.
var errEdited = state.Waitf("the section has been edited")

// editFile changes cluster.cfg.
func (a *Agent) editFile(ctx context.Context, change func(content string) (string, error)) error {
	return a.Tree.Edit(ctx, cephcluster.File, change)
}

// editSection changes keys of a section, and never brings back one that has been deleted.
func (a *Agent) editSection(ctx context.Context, action plan.Action) error {
	if err := a.runCommands(ctx, action); err != nil {
		return err
	}
	return a.editFile(ctx, func(content string) (string, error) {
		return setExisting(content, action.Section[0], action.Section[1], action.Settings...)
	})
}

// removeSection deletes a section, unless the file has been edited since the plan.
func (a *Agent) removeSection(ctx context.Context, action plan.Action) error {
	if err := a.runCommands(ctx, action); err != nil {
		return err
	}
	return a.editFile(ctx, func(content string) (string, error) {
		if content != string(action.Content) {
			return "", errEdited
		}
		return cephcluster.Remove(content, action.Section[0], action.Section[1]), nil
	})
}

func setExisting(content, kind, id string, settings ...cephcluster.Setting) (string, error) {
	if cephcluster.Remove(content, kind, id) == content {
		return "", errEdited
	}
	return cephcluster.Set(content, kind, id, settings...)
}

// config reads cluster.cfg again, for a step that must not act on a consent that has been withdrawn.
func (a *Agent) config() *cephcluster.Config {
	content, _ := a.Tree.ReadFile(cephcluster.File) // a file that cannot be read consents to nothing
	return cephcluster.Parse(string(content))
}

// editConf changes ceph.conf.
func (a *Agent) editConf(ctx context.Context, change func(*cephconf.File) error) error {
	return a.Tree.Edit(ctx, cephconf.Path, func(content string) (string, error) {
		if content == "" {
			return "", errors.New("ceph.conf is missing")
		}
		conf := cephconf.Parse(content)
		err := change(conf)
		return conf.String(), err
	})
}

// save writes a file of the tree, and creates its directory.
func (a *Agent) save(name, content string) error {
	if err := a.Tree.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	return a.Tree.Save(name, []byte(content))
}

func (a *Agent) setUpNode(ctx context.Context, _ plan.Action) error {
	return a.Machine.SetUp(ctx, a.setup())
}
