package lxc

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"etcpve/agents/guest/power"
)

// TestFilesOfTheNodeHaveOwners: a container uses a root and a directory whose files belong to
// users of the node as if they were its own, and what it makes there belongs to them.
func TestFilesOfTheNodeHaveOwners(t *testing.T) {
	n := newNode(t)
	root := n.busybox("ct", false)
	data := filepath.Join(n.images, "data")
	n.must(os.Mkdir(data, 0o755))
	n.must(os.Chown(data, 1000, 1000))
	conf := "rootfs: " + root + ",idmap=passthrough\nunprivileged: 1\nostype: unmanaged\n"
	n.conf(conf)
	n.power(power.Running)
	n.await("guest: running")
	n.conf(conf + fmt.Sprintf("mp0: %s,mp=/data,idmap=u:0:1000:1;g:0:1000:1\n", data))
	n.until("the directory is there", func() bool { return n.record().Config["mp0"] != "" })
	if got := n.in("sh", "-c", "touch /data/made /made; stat -c %u:%g /data /data/made /made /bin"); got != "0:0\n0:0\n0:0\n0:0" {
		t.Errorf("in the container the owners are %q", got)
	}
	for path, want := range map[string]uint32{data + "/made": 1000, root + "/made": 0} {
		if got := ownerOf(t, path); got != want {
			t.Errorf("%s belongs to %d on the node, want %d", path, got, want)
		}
	}
}

func ownerOf(t *testing.T, path string) uint32 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Sys().(*syscall.Stat_t).Uid
}

func TestTheVolumesMapMakesUpForAnotherBase(t *testing.T) {
	n := newNode(t)
	n.conf("unprivileged: 1\nrootfs: " + n.busybox("ct", true) + ",idmap=u:0:100000:65536;g:0:100000:65536\nlxc.idmap: u 0 200000 65536\nlxc.idmap: g 0 200000 65536\n")
	n.power(power.Running)
	n.await("guest: running")
	n.expect("touch /etc/made && stat -c %u:%g /etc", "0:0")
}
