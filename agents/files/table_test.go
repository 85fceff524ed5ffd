package files

import (
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/format"
	"etcpve/cfs/layout"
)

// rootOnly are the beginnings of the paths in the table of files that no privilege gives access to.
var rootOnly = []string{"priv/", "gitops.cfg", "cloud-images.cfg", "aplinfo.cfg", "virtual-guest/used-guest-ids", "ceph.conf", "sdn/", "corosync.conf.new", "vzdump.cron", "virtual-guest/profiles.cfg", "nodes/n1/tasks/"}

func TestEveryFileInTheTableHasItsPermissions(t *testing.T) {
	example := strings.NewReplacer("{node}", "n1", "{vmid}", "100", "{name}", "x")
	for _, f := range format.Files() {
		path := example.Replace(f.Pattern)
		_, isGuest := layout.GuestOf(path)
		_, hasObject := objectOf(path)
		forRoot := slices.ContainsFunc(rootOnly, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
		if forRoot == (isGuest || hasObject) {
			t.Errorf("%s: has permissions: %v; is listed as root's alone: %v", f.Pattern, isGuest || hasObject, forRoot)
		}
	}
	for path := range objects {
		if _, listed := format.FileOf(path); !listed {
			t.Errorf("%s has permissions but is not in the table of files", path)
		}
	}
}
