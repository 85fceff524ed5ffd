package node

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"etcpve/agents/guest/kinds"
	"etcpve/agents/ha"
	"etcpve/cfs/layout"
	"etcpve/fixtures/await"
)

type stoppedContainers struct{ stoppedGuests }

func (stoppedContainers) Travels() bool { return false }

func TestTheMoveOfAStoppedContainerAllowsForItsStart(t *testing.T) {
	tree := plant(t, map[string]string{"nodes/n1/lxc/100.conf": "", "nodes/n1/tasks/.keep": ""})
	ctx, cancel := context.WithCancel(t.Context())
	hasWaited, ended := false, make(chan error)
	g := guests{ctx: ctx, files: tree, node: "n1", log: discard, runners: map[layout.Kind]kinds.Runner{layout.LXC: stoppedContainers{}},
		awaitStorage: func(context.Context, uint32) { hasWaited = true }}
	go func() { ended <- g.Move("ct:100", "n2", true) }()
	defer func() {
		cancel()
		if <-ended; !hasWaited {
			t.Error("the move has not waited for the storage")
		}
	}()
	await.Contains(t, "the request", func() (text string) {
		names, _ := filepath.Glob(tree.Root.Path("nodes/n1/tasks/*"))
		for _, name := range names {
			content, _ := os.ReadFile(name)
			text += string(content)
		}
		return text
	}, "restart: 1")
}

func TestAVMWithFreezeHasStartedWhenItIsPaused(t *testing.T) {
	for config, hasStarted := range map[string]bool{"freeze: 1\n": true, "freeze: 0\n": false} {
		synctest.Test(t, func(t *testing.T) {
			tree := plant(t, map[string]string{
				"nodes/n1/qemu-server/100.conf":         config,
				".status/nodes/n1/qemu-server/100.conf": "state: applied\nguest: paused\n",
			})
			err := guests{ctx: t.Context(), files: tree, node: "n1", log: func(ha.Level, string) {}}.Start("vm:100")
			if (err == nil) != hasStarted {
				t.Errorf("%q: got %v, want a start: %t", config, err, hasStarted)
			}
		})
	}
}
