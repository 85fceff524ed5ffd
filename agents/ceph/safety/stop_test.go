package safety

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"testing"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/layout/pvefs"
)

// mounted is a Ceph whose file system has this many clients, and no standby.
type mounted int

func (clients mounted) Run(_ context.Context, c client.Command) ([]byte, error) {
	if c.Prefix == "fs status" {
		return fmt.Appendf(nil, `{"clients":[{"clients":%d}]}`, clients), nil
	}
	return nil, syscall.EBUSY
}

func TestTheLastMetadataServerStopsOnlyIfItServesNobody(t *testing.T) {
	for _, c := range []struct {
		clients         mounted
		storages, state string
		stops           bool
	}{
		{0, "", "up:active", true},
		{0, "cephfs: files\n\tdisable\n", "up:active", true},
		{0, "cephfs: files\n\tfs-name other\n", "up:active", true},
		{0, "cephfs: files\n", "up:active", false},
		{1, "", "up:active", false},
		{0, "", "up:replay", false},
	} {
		g := Guard{Tree: pvefs.At(t.TempDir()), Ceph: c.clients}
		if err := os.WriteFile(g.Tree.Path("storage.cfg"), []byte(c.storages), 0o600); err != nil {
			t.Fatal(err)
		}
		var fs state.FileSystem
		fs.Map.Name, fs.Map.Servers = "cephfs", map[string]state.MDS{"gid_1": {Name: "n1", State: c.state}}
		ceph := &state.Cluster{MgrMap: state.MgrMap{Available: true}, FSMap: state.FSMap{FileSystems: []state.FileSystem{fs}}}
		if err := g.MayStop(t.Context(), ceph, cephcluster.Daemon{Type: cephcluster.MDS, ID: "n1"}); (err == nil) != c.stops {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
