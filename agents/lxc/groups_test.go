package lxc

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/agents/lxc/hold"
)

// TestAnUnprivilegedEntrypointHasItsGroups reads the credentials of the first process from the node's kernel.
func TestAnUnprivilegedEntrypointHasItsGroups(t *testing.T) {
	if !hold.SetsGroups {
		t.Skip("needs x86-64")
	}
	n := newNode(t)
	conf := "ostype: unmanaged\nmemory: 64\nunprivileged: 1\nentrypoint: sleep 600\nrootfs: " + n.busybox("box", true) + "\nlxc.init.uid: 7\nlxc.init.gid: 8\n"
	n.conf(conf + "lxc.init.groups: 44,45\nlxc.init.groups: 1000\n")
	n.power(power.Running)
	n.await("guest: running")
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.record().Init.PID))
	n.must(err)
	for _, want := range []string{"Name:\tsleep\n", "Uid:\t100007\t", "Gid:\t100008\t", "Groups:\t100044 100045 101000 \n", "TracerPid:\t0\n", "CapEff:\t0000000000000000\n"} {
		if !strings.Contains(string(status), want) {
			t.Errorf("want %q in\n%s", want, status)
		}
	}
	n.power(power.Stopped)
	n.await("guest: stopped")

	n.conf(conf + "lxc.init.groups: 44,70000\n")
	n.power(power.Running)
	n.await("lxc.init.groups: not all of the groups [44 70000] are in the container's ID map")
}
