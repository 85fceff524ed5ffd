package ceph

import (
	"context"
	"errors"
	"path/filepath"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/layout/pvefs"
)

// adopt writes cluster.cfg for a cluster that Proxmox VE or an operator has made. It changes nothing in Ceph.
func (a *Agent) adopt(ctx context.Context, _ plan.Action) error {
	c, err := state.Read(ctx, a.ceph)
	if err != nil {
		return err
	}
	metadata := map[string][]state.Metadata{}
	for _, kind := range []string{cephcluster.Mgr, cephcluster.MDS, cephcluster.OSDDaemon} {
		if metadata[kind], err = client.Query[[]state.Metadata](ctx, a.ceph, kind+" metadata", nil); err != nil {
			return err
		}
	}
	var o plan.Observed
	conf, err := a.Tree.ReadFile(cephconf.Path)
	if err = errors.Join(err, a.observeMembers(&o)); err != nil {
		return err
	}
	content, err := plan.Describe(c, metadata, string(conf), o.Online)
	if err != nil {
		return err
	}
	if err := a.Tree.MkdirAll(filepath.Dir(cephcluster.File)); err != nil {
		return err
	}
	if err := a.Tree.SaveOver(cephcluster.File, nil, []byte(content)); !errors.Is(err, pvefs.ErrChanged) {
		return err
	}
	return nil // another node was quicker
}
