package wiring

import (
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/cfs/cli"
	"etcpve/cfs/cli/clitest"
	"etcpve/cfs/layout/pvefs"
)

// TestWhatPeopleUseGoesOnWorking: each command, option, method and parameter that there
// has been.
func TestWhatPeopleUseGoesOnWorking(t *testing.T) {
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	all := map[string]*cli.Tool{}
	for name, tool := range tools {
		all[name] = tool(p)
	}
	methods := p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler))
	checked := 0
	for _, line := range clitest.Used(t, all) {
		fields := strings.Fields(line)
		at := fields[0] + " " + fields[1]
		m := method.Find(methods, at)
		if m == nil {
			t.Errorf("%s: is gone", at)
			continue
		}
		checked++
		for _, key := range fields[2:] {
			if m.Keys[key] == nil {
				t.Errorf("%s: has no parameter %s", at, key)
			}
		}
	}
	if checked < 160 {
		t.Errorf("only %d methods were compared", checked)
	}
	flags := newFlags(&p)
	flags.SetOutput(io.Discard)
	for _, name := range []string{"dry-run", "guests", "log-level", "no-kvm", "node", "pve", "run", "watchdog"} {
		if flags.Lookup(name) == nil {
			t.Errorf("pveagent has no flag -%s", name)
		}
	}
	for _, name := range []string{"access", "datastores", "firewall", "ha", "jobs", "qemu", "rest", "statistics", "storage", "task", "users", "wishes"} {
		if !slices.Contains(chosen("all"), name) {
			t.Errorf("there is no agent %s", name)
		}
	}
}
