package node

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/guest/kinds"
	"etcpve/agents/ha"
	"etcpve/agents/ha/fence"
	"etcpve/agents/ha/files"
	"etcpve/cfs/layout"
	"etcpve/fixtures/await"
)

func TestOnlyAStopByHandStopsTheLRM(t *testing.T) {
	for queued, want := range map[string]bool{
		"7 pve-ha-lrm.service stop running\n":                                  true,
		"7 pve-ha-lrm.service stop running\n8 pveagent.service stop waiting\n": true,
		"7 pve-ha-lrm.service restart running\n":                               false,
		"7 pve-ha-lrm.service stop running\n8 shutdown.target start waiting\n": false,
	} {
		s := Switch{RunDir: t.TempDir(), Manager: fence.LRM}
		err := s.stop(t.Context(), answers{out: queued})
		if got := New(s.options()).isStopped(fence.LRM); err != nil || got != want {
			t.Errorf("with the jobs %q, the LRM is stopped: %t, %v; want %t", queued, got, err, want)
		}
	}
}

// alwaysRunning is a guest that runs.
type alwaysRunning struct{ kinds.Runner }

func (alwaysRunning) Alive(uint32) bool { return true }

// TestAStoppedCRMStillLetsTheLRMStop stops the managers of a lone node in the wrong order.
func TestAStoppedCRMStillLetsTheLRMStop(t *testing.T) {
	tree := plant(t, map[string]string{
		".members": `{"nodename":"n1","version":1}`, files.Resources: "vm: 100\n", "nodes/n1/qemu-server/100.conf": "memory: 64\n",
		files.Status: `{"node_status":{"n1":"online"},"service_status":{"vm:100":{"node":"n1","state":"started","running":1,"uid":"a"}}}`,
	})
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	o := Options{Tree: tree.Root, Node: "n1", RunDir: dir, Device: filepath.Join(dir, "none"), Log: log, Guests: map[layout.Kind]kinds.Runner{layout.QEMU: alwaysRunning{}}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	watchdog := NewWatchdog(o)
	running.Go(func() { _ = watchdog.Run(ctx) }) // without it, nothing is armed
	o.Speed = 5
	running.Go(func() { _ = New(o).Run(ctx) }) // it never fails
	describe := func() string {
		status, _ := tree.Status() // an empty one is described as such
		lrm, _ := tree.LRM("n1")
		_, state := status.DescribeService("vm:100", ha.DefaultResource, nil)
		master, _, _ := strings.Cut(status.DescribeMaster(lrm, time.Now(), false), ",")
		return master + ", " + status.DescribeLRM("n1", lrm) + ", " + state
	}
	await.Equal(t, "master, LRM and service", describe, "active, active, started")

	crm, lrm := Switch{dir, fence.CRM, log}, Switch{dir, fence.LRM, log}
	if err := errors.Join(crm.stop(ctx, answers{}), lrm.stop(ctx, answers{})); err != nil || o.isArmed(fence.LRM) {
		t.Fatalf("got the error %v; the LRM is armed: %t", err, o.isArmed(fence.LRM))
	}
	await.Equal(t, "master, LRM and service", describe, "stopped, stopped, freeze")
	await.True(t, "the CRM has released the watchdog", func() bool { return !o.isArmed(fence.CRM) })

	if err := errors.Join(lrm.Start(), crm.Start()); err != nil {
		t.Fatal(err)
	}
	await.Contains(t, "master, LRM and service", describe, "active, active, start") // no agent of the guest confirms that it runs
}
