package keeper

import (
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
)

func TestAReplacedLocalDiskIsAnObstacleToAPlannedMigration(t *testing.T) {
	saved := view.New(fstest.MapFS{
		"storage.cfg":                   {Data: []byte("dir: own\n\tpath /own\n\ndir: nas\n\tpath /nas\n\tshared 1\n")},
		"nodes/n1/qemu-server/100.conf": {Data: []byte("scsi0: own:100/vm-100-disk-0.raw\nunused0: own:100/vm-100-disk-1.raw\nunused1: nas:100/vm-100-disk-2.raw\n")},
	})
	for open, isObstacle := range map[string]bool{"own:100/vm-100-disk-0.raw": false, "own:100/vm-100-disk-1.raw": true, "nas:100/vm-100-disk-2.raw": false} {
		if got := replacedDisk(saved, 100, holding.Record{Node: "n1", Volumes: []string{open}}); strings.Contains(got, open) != isObstacle {
			t.Errorf("with %s open: got %q, want an obstacle: %v", open, got, isObstacle)
		}
	}
}
