package methods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
)

// clusterFiles match the files below the tree that go with the last monitor.
var clusterFiles = []string{
	cephconf.Path, cephconf.AdminKeyring, cephconf.MonKeyring, cephconf.BootstrapFile, "priv/ceph.client.storage-*.keyring",
	cephconf.CrashKeyring, "ceph/notified-health", // which older releases wrote
}

// Purge removes what is left of Ceph on this node, and the cluster's files if no other node has a
// daemon. It refuses while that could lose data, and if Ceph does not answer.
func Purge(ctx context.Context, o Options, crashes, logs bool) error {
	d := domain{o}
	last, err := d.checkPurge(ctx)
	if err != nil {
		return err
	}
	local, err := d.Machine.List(ctx)
	if err != nil {
		return err
	}
	for daemon := range local {
		if daemon.Type == cephcluster.OSDDaemon {
			return fmt.Errorf("this node still has the directory of %s; destroy the OSD first", daemon)
		}
	}
	var paths []string
	if last {
		// Without these the agent neither restarts the daemons nor adopts them.
		if err := errors.Join(os.RemoveAll(d.Tree.Path(cephcluster.File)), os.RemoveAll(d.Tree.Path(cephconf.Path))); err != nil {
			return err
		}
		for _, pattern := range clusterFiles {
			found, _ := filepath.Glob(d.Tree.Path(pattern)) // the patterns are valid
			paths = append(paths, found...)
		}
	}
	for daemon := range local {
		if err := d.Machine.Retire(ctx, daemon); err != nil {
			return err
		}
		paths = append(paths, d.Machine.Dir(daemon))
	}
	for pattern, wanted := range map[string]bool{
		d.Machine.Lib("bootstrap-*", "*"): true, d.Machine.Lib("etcpve", "removed-*"): true, // the data of a removed monitor
		d.Machine.Lib("crash", "*"): crashes, d.Machine.Root + "/var/log/ceph/*": logs,
	} {
		if found, _ := filepath.Glob(pattern); wanted { // the patterns are valid
			paths = append(paths, found...)
		}
	}
	for _, path := range paths {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// checkPurge reports whether this node has all that is left of the cluster.
func (d domain) checkPurge(ctx context.Context) (last bool, err error) {
	config, e1 := d.readConfig()
	conf, e2 := d.view().Text(cephconf.Path)
	local, e3 := d.Machine.List(ctx)
	if err := errors.Join(e1, e2, e3); err != nil {
		return false, err
	}
	if cephconf.Parse(conf).MonHost() == "" {
		if len(local) > 0 || len(config.OSDs) > 0 || countDaemons(config, cephcluster.Mon) > 0 {
			return false, errors.New("ceph.conf names no monitor, so Ceph cannot be asked whether the daemons still hold data")
		}
		return true, nil
	}
	ceph, err := state.Read(ctx, d.Ceph)
	if err != nil {
		return false, fmt.Errorf("cannot tell whether the cluster still holds data: %w", err)
	}
	var own, others int
	for _, m := range ceph.MonMap.Mons {
		if _, here := local[cephcluster.Daemon{Type: cephcluster.Mon, ID: m.Name}]; here {
			own++
		} else {
			others++
		}
	}
	if node, _ := config.Node(d.Node); others > 0 && own+len(node.Services) > 0 {
		return false, errors.New("other nodes have monitors; destroy the monitor, manager and metadata server of this node first")
	} else if others > 0 {
		return false, nil
	}
	return true, d.requireEmpty(ceph, config)
}

func (d domain) requireEmpty(ceph *state.Cluster, config *cephcluster.Config) error {
	for _, p := range ceph.OSDMap.Pools {
		if !p.IsInternal() {
			return fmt.Errorf("pool '%s' still exists; destroy all pools first", p.Name)
		}
	}
	if osds := ceph.OSDMap.OSDs; len(osds) > 0 {
		return fmt.Errorf("%s still exists; destroy all OSDs first", osds[0].Daemon())
	}
	for _, node := range config.Nodes {
		if node.Name != d.Node && len(node.Services) > 0 {
			return fmt.Errorf("node %s still has %s; destroy it first", node.Name, node.Services[0])
		}
	}
	return nil
}
