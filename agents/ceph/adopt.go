package ceph

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/layout/draft"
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
	conf, err := os.ReadFile(a.path(cephconf.Path))
	if err = errors.Join(err, a.observeMembers(&o)); err != nil {
		return err
	}
	content, err := plan.Describe(c, metadata, string(conf), o.Online)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(a.path(cephcluster.File)), 0o750); err != nil {
		return err
	}
	if err := draft.SaveOver(a.path(cephcluster.File), nil, []byte(content), 0o640); !errors.Is(err, draft.ErrChanged) {
		return err
	}
	return nil // another node was quicker
}
