package guestport

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/sdn/status"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

// The VNet lo stands for one whose bridge exists, and the VNet absent for one whose bridge does not.
const running = `{"zones":{"ids":{"z1":{"type":"vlan","bridge-disable-mac-learning":1}}},
	"vnets":{"ids":{"lo":{"type":"vnet","zone":"z1","isolate-ports":1},"absent":{"type":"vnet","zone":"z1"}}}}`

func TestAStartWaitsForTheAgentsReport(t *testing.T) {
	tree := pvefs.At(mounted.Node(t, "n1"))
	for path, text := range map[string]string{
		sdn.RunningFile: running, sdn.VNetsFile: "vnet: saved\n\tzone z1\n",
		"nodes/n1/lxc/100.conf": "", "nodes/n2/qemu-server/200.conf": "",
	} {
		path = tree.Path(path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	const mac = "BC:24:11:00:00:01"
	ports := New(tree, "n1")
	short, cancel := context.WithTimeout(t.Context(), 3*bridgePoll)
	defer cancel()
	began := time.Now()
	if _, err := ports.Admit(short, bridgeport.Port{Bridge: "absent"}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v after %s without a report, want it to wait", err, time.Since(began))
	}

	failed := status.State{Name: status.Error, Reason: "bridge 'vmbr0' does not exist"}
	lines := []reconcile.Line{status.State{Name: status.Error}.Line("zone z1"), failed.Line("vnet absent")}
	if err := (reconcile.Publisher{Tree: tree, Node: "n1"}).Publish(reconcile.Report{Path: sdn.RunningFile, Content: []byte(running), PerNode: true, Lines: lines}, nil); err != nil {
		t.Fatal(err)
	}
	for bridge, want := range map[string]string{"absent": "vnet absent: " + failed.Reason, "saved": "vnet saved is not applied yet; run 'pvesh set /cluster/sdn'"} {
		if _, err := ports.Admit(t.Context(), bridgeport.Port{Bridge: bridge}); err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", bridge, err, want)
		}
	}
	// Guest 200 is still on the node from which it migrates.
	for vmid, want := range map[uint32]bridgeport.Flags{100: {Isolated: true, OnlyMAC: mac}, 200: {Isolated: true}} {
		if p, err := ports.Admit(t.Context(), bridgeport.Port{Bridge: "lo", VMID: vmid, MAC: mac}); err != nil || p.Flags != want {
			t.Errorf("guest %d: got %+v, %v; want %+v", vmid, p.Flags, err, want)
		}
	}
}
