package lxc

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
)

// TestAProgramComesBackByItsPolicy has containers of a single program, which fails, ends
// well, and loses what holds it.
func TestAProgramComesBackByItsPolicy(t *testing.T) {
	n := newNode(t)
	conf := "ostype: unmanaged\nmemory: 64\nunprivileged: 1\nrootfs: " + n.busybox("box", true) + "\n"
	n.conf(conf + "restart: on-failure\nentrypoint: sh -c 'echo run; [ -e /etc/was ] && exit 0; touch /etc/was; exit 3'\n")
	n.power(power.Running)
	n.await("reason: its init process exited with status 3")
	n.until("it is off for good", func() bool {
		text, err := os.ReadFile(power.Path(n.tree, n.vmid))
		return err == nil && string(text) == "stopped\n"
	})
	n.await("guest: stopped")
	printed, err := os.ReadFile(filepath.Join(n.run, "output", fmt.Sprintf("%d.log", n.vmid)))
	if err != nil || strings.Count(string(printed), "run") != 2 {
		t.Errorf("it printed %q, %v", printed, err)
	}

	n.conf(conf + "restart: always\nentrypoint: sleep 600\n")
	n.power(power.Running)
	n.await("guest: running")
	first := n.record()
	n.must(host.Proc.Signal(first.Holder, syscall.SIGKILL))
	n.until("it is back", func() bool { return n.record().Begun && n.record().Holder != first.Holder })
	n.await("guest: running")
	n.power(power.Stopped)
	n.await("guest: stopped")
}
