package ceph

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"uuid"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
)

// initialize creates the identity of a new cluster. Each file is written only if it is missing,
// so an interrupted attempt is completed. The fsid in cluster.cfg comes last.
func (a *Agent) initialize(ctx context.Context, action plan.Action) error {
	return a.guard.Locked(ctx, func(ctx context.Context) error {
		fsid := daemon.ReadLine(a.Tree.Path(cephconf.BootstrapFile))
		if fsid == "" {
			if _, err := a.Tree.Stat(cephconf.AdminKeyring); !errors.Is(err, fs.ErrNotExist) {
				return cmp.Or(err, state.Waitf("another node has created the cluster"))
			}
			fsid = uuid.NewV4().String()
			if err := a.save(cephconf.BootstrapFile, fsid+"\n"); err != nil {
				return err
			}
		}
		// On a node without Ceph, this is left to the first monitor.
		if err := a.createKeyrings(ctx); err != nil && !errors.Is(err, exec.ErrNotFound) {
			return err
		}
		err := a.Tree.Edit(ctx, cephconf.Path, func(content string) (string, error) { return newConf(content, fsid, action.Cluster), nil })
		if err != nil {
			return err
		}
		return a.editFile(ctx, func(content string) (string, error) {
			return setExisting(content, cephcluster.TypeCluster, cephcluster.ClusterName, cephcluster.Setting{Key: "fsid", Value: fsid})
		})
	})
}

// createKeyrings writes those of the administrator's and the monitors' keyrings that are missing.
func (a *Agent) createKeyrings(ctx context.Context) error {
	admin, err := a.ensureKeyring(ctx, cephconf.AdminKeyring, "client.admin", []string{"mds", "allow *", "mgr", "allow *", "mon", "allow *", "osd", "allow *"}, "")
	if err == nil {
		_, err = a.ensureKeyring(ctx, cephconf.MonKeyring, "mon.", []string{"mon", "allow *"}, admin)
	}
	return err
}

// ensureKeyring returns the content of a keyring. A missing one gets a new key, followed by the entries in others.
func (a *Agent) ensureKeyring(ctx context.Context, name, entity string, caps []string, others string) (string, error) {
	if content, err := a.Tree.ReadFile(name); len(content) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return string(content), err
	}
	secret, err := keyring.NewSecret(ctx, a.Machine)
	if err != nil {
		return "", err
	}
	content := keyring.Format(entity, secret, caps) + others
	return content, a.save(name, content)
}

// newConf adds the settings of a new cluster to ceph.conf. What the operator has prepared there stays.
func newConf(content, fsid string, c cephcluster.Cluster) string {
	conf, auth := cephconf.Parse(content), "none"
	if c.Cephx {
		auth = "cephx"
	}
	for _, o := range []cephconf.Option{
		{Section: "global", Key: "fsid", Value: fsid},
		{Section: "global", Key: "auth_client_required", Value: auth},
		{Section: "global", Key: "auth_cluster_required", Value: auth},
		{Section: "global", Key: "auth_service_required", Value: auth},
		{Section: "global", Key: "mon_allow_pool_delete", Value: "true"},
		{Section: "global", Key: "osd_pool_default_size", Value: strconv.Itoa(cmp.Or(c.Size, 3))},
		{Section: "global", Key: "osd_pool_default_min_size", Value: strconv.Itoa(cmp.Or(c.MinSize, 2))},
		{Section: "client", Key: "keyring", Value: usualTree + "/priv/$cluster.$name.keyring"},
		{Section: "client.crash", Key: "keyring", Value: usualTree + "/ceph/$cluster.$name.keyring"},
	} {
		if conf.Get(o.Section, o.Key) == "" {
			conf.Set(o.Section, o.Key, o.Value)
		}
	}
	return plan.SyncedConf(conf.String(), plan.WrittenOptions(c), nil)
}

// finishBootstrap makes the settings that need a monitor, and ends the right to found the cluster.
func (a *Agent) finishBootstrap(ctx context.Context, action plan.Action) error {
	if err := a.allowKernelKeys(ctx, action.Cluster); err != nil {
		return err
	}
	err := a.run(ctx, client.Command{Prefix: "config set", Args: client.Args{"who": "mon", "name": "auth_allow_insecure_global_id_reclaim", "value": "false"}})
	if err != nil {
		return err
	}
	key, err := keyring.Ensure(ctx, a.ceph, "client.crash", "mon", "profile crash", "mgr", "profile crash")
	if err != nil {
		return err
	}
	if err := a.save(cephconf.CrashKeyring, key.String()); err != nil {
		return err
	}
	return os.RemoveAll(a.Tree.Path(cephconf.BootstrapFile))
}

// syncConf writes the cluster section and the current monitors into ceph.conf.
func (a *Agent) syncConf(ctx context.Context, action plan.Action) error {
	if err := a.runCommands(ctx, action); err != nil {
		return err
	}
	return a.Tree.Edit(ctx, cephconf.Path, func(content string) (string, error) {
		var monitors state.MonMap
		if content == "" {
			return "", errors.New("ceph.conf is missing")
		}
		if cephconf.Parse(content).MonHost() != "" {
			// Without an answer, the monitors in the file stay as they are.
			monitors, _ = client.Query[state.MonMap](ctx, a.ceph, "mon dump", nil)
		}
		return plan.SyncedConf(content, action.Settings, monitors.Mons), nil
	})
}
