package node

import (
	"strings"
	"testing"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/power"
	"etcpve/agents/lxc/record"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

// TestAStopOnRequestIsToldFromAnExit asks only after all steps have ended, as a task on a busy node may.
func TestAStopOnRequestIsToldFromAnExit(t *testing.T) {
	n := Node{Files: conf.Files{Tree: pvefs.At(mounted.Node(t, "n1")), Node: "n1", Kind: layout.LXC}, RunDir: t.TempDir()}
	if err := n.Tree.Save(layout.Guest{VMID: 100, Node: "n1", Kind: layout.LXC}.Path(), []byte("hostname: app\n")); err != nil {
		t.Fatal(err)
	}
	// A step writes a state into the power file; "exit" does what the agent does after a program has exited.
	run := func(steps string) {
		for step := range strings.FieldsSeq(steps) {
			err := power.Write(n.Tree, 100, power.State(strings.Replace(step, "exit", "stopped", 1)))
			if err == nil && step == "exit" {
				err = n.records().SaveExit(100, record.Exit{Power: power.LastWrite(n.Tree, 100)})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, row := range []struct {
		name, before, after string
		hasExited, want     bool
	}{
		{"a stop", "running", "stopped", true, true},
		{"a stop before the watch", "running stopped", "", true, true},
		{"a shutdown that has not ended", "running", "stopped", false, true},
		{"a reboot", "running", "stopped running", true, true},
		{"an exit", "running", "exit", true, false},
		{"an exit before the watch", "running exit", "", true, false},
		{"an exit under a restart policy", "running", "", true, false},
		{"an exit, and a start by HA", "running", "exit running", true, false},
		{"a stop after an earlier run has exited", "exit running", "stopped", true, true},
		{"a timeout, and the same state saved again", "running", "running", false, false},
	} {
		run(row.before)
		wasStopRequested := n.watchStopRequest(100)
		run(row.after)
		if got := wasStopRequested(row.hasExited); got != row.want {
			t.Errorf("%s: a stop was requested = %t, want %t", row.name, got, row.want)
		}
	}
}
