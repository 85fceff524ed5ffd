package cephcluster_test

import (
	"testing"

	"etcpve/cfs/format/cephcluster"
	"etcpve/fixtures/generated"
)

func TestManualHasEveryKey(t *testing.T) {
	for name, kind := range cephcluster.Definition.Types {
		generated.ManPart(t, "etcpve-ceph.7", name, generated.KeyList(kind.Properties))
	}
}
