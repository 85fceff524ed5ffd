package daemon

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/cephcluster"
)

// oneUnit plays systemd with one unit.
type oneUnit struct {
	state  string
	starts int
}

func (u *oneUnit) Run(_ context.Context, c host.Command) ([]byte, error) {
	switch c.Argv[1] {
	case "show":
		return []byte(u.state), nil
	case "start":
		u.state, u.starts = "active", u.starts+1
	case "stop":
		u.state = "inactive"
	}
	return nil, nil
}

func TestWhichStoppedUnitsTheAgentStarts(t *testing.T) {
	unit, d := &oneUnit{}, cephcluster.Daemon{Type: cephcluster.Mon, ID: "n1"}
	m := &Machine{Root: t.TempDir(), RunDir: t.TempDir(), Systemd: true, Runner: unit}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", m.Root)
	must(os.WriteFile(filepath.Join(m.Root, "ceph-mon"), nil, 0o755))
	must(m.MakeDir(m.Dir(d)))
	// expect puts the unit into a state, and lets the agent try to start it.
	expect := func(state string, counts bool, hold string) {
		t.Helper()
		unit.state, unit.starts = state, 0
		all, err := m.List(t.Context())
		must(err)
		must(m.StartUnlessHeld(t.Context(), d, counts))
		if all[d].Held != hold || (unit.starts == 1) != (hold == "") {
			t.Fatalf("a unit that is %s has the hold %q and was started %d times, want the hold %q", state, all[d].Held, unit.starts, hold)
		}
	}

	expect("inactive", true, "") // after a boot
	must(m.NoteRunning(d))
	expect("deactivating", true, HeldBySystemd)
	expect("inactive", true, HeldByHand)
	must(m.Stop(t.Context(), d, ""))
	expect("inactive", false, "")

	for range 2 * MaxStarts { // while the monitors do not answer
		expect("failed", false, "")
	}
	for range MaxStarts {
		expect("activating", true, HeldBySystemd)
		expect("failed", true, "")
		must(m.NoteRunning(d))
	}
	expect("failed", true, HeldCrashing)

	long := time.Now().Add(-2 * stableAfter)
	must(os.Chtimes(m.runFile(d, startsFile), long, long))
	expect("failed", true, HeldCrashing)
	must(m.NoteRunning(d))
	expect("failed", true, "")
}
