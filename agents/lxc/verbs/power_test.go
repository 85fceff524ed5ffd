package verbs

import (
	"strings"
	"testing"

	want "etcpve/agents/guest/power"
)

// The first process of the container does not handle any signal.
func TestShutdownKillsOnlyWithForceStop(t *testing.T) {
	p := newPlace(t)
	p.do("vzcreate", 0, map[string]string{"ostemplate": "here:vztmpl/box.tar.gz", "rootfs": "here:0", "memory": "64", "startup": "down=1", "entrypoint": "sleep 1000", "start": "1"})
	check := func(after string, runs bool) {
		t.Helper()
		if got, err := p.Running(t.Context(), p.first); err != nil || got != runs || want.IsOn(p.Tree, p.first) != runs {
			t.Errorf("after %s: running %t, power file on %t, %v; want %t", after, got, want.IsOn(p.Tree, p.first), err, runs)
		}
	}
	if err := p.ask("vzshutdown", 0, map[string]string{"timeout": "2"}); err == nil || !strings.Contains(err.Error(), "container did not stop: got timeout") {
		t.Errorf("shutdown: %v, want a timeout", err)
	}
	check("a shutdown", true)
	p.do("vzreboot", 0, map[string]string{"timeout": "600"})
	check("a reboot", true)
	p.do("vzshutdown", 0, map[string]string{"forceStop": "1"})
	check("forceStop", false)
}
