package cephcluster_test

import (
	"testing"

	"etcpve/cfs/format/cephcluster"
	"etcpve/fixtures/generated"
)

func TestManualHasEveryKey(t *testing.T) {
	for name, kind := range cephcluster.Definition.Types {
		generated.ManPart(t, "ceph-cluster.cfg.5", name, generated.KeyList(kind.Properties))
	}
}
