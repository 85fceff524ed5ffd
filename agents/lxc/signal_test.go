package lxc

import (
	"syscall"
	"testing"
	"testing/synctest"

	"etcpve/agents/lxc/record"
)

func TestNamesOfSignals(t *testing.T) {
	for text, want := range map[string]int{"SIGABRT": 6, "term": 15, "3": 3, "SIGRTMIN+3": 37, "SIGRTMAX-2": 62, "RTMIN": 34, "SIGRTMAX+1": 0, "SIGNONE": 0, "0": 0} {
		if got, err := signalOf(text); int(got) != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %d, %v; want %d", text, got, err, want)
		}
	}
}

// TestHaltSignalOfAProcessThatBlocksAllSignals has the masks in the form of /proc/PID/status.
func TestHaltSignalOfAProcessThatBlocksAllSignals(t *testing.T) {
	const all = 0xfffffffe7ffbfeff
	shell, systemd := ears{caught: 0x14002}, ears{caught: 0x4ec, blocked: 0x7fe3c0fe28014a03}
	for name, c := range map[string]struct {
		usual    ears
		blocking int // for how many looks it blocks all signals
		want     syscall.Signal
	}{
		"a shell":                         {shell, 0, syscall.SIGTERM},
		"a shell in a handler":            {shell, 3, syscall.SIGTERM},
		"a shell that stays in a handler": {shell, 1 << 20, syscall.SIGTERM},
		"systemd":                         {systemd, 0, sigRTMin + 3},
		"systemd that starts a child":     {systemd, 3, sigRTMin + 3},
		"an init that always blocks all":  {ears{blocked: all}, 0, syscall.SIGTERM},
	} {
		synctest.Test(t, func(t *testing.T) {
			listens := usualEars(t.Context(), func() ears {
				if c.blocking--; c.blocking >= 0 {
					return ears{caught: c.usual.caught, blocked: all}
				}
				return c.usual
			})
			if got, err := haltSignal(record.Record{}, listens); got != c.want || err != nil || !listens.hears(got) {
				t.Errorf("%s: got signal %d, %v; want %d", name, got, err, c.want)
			}
		})
	}
}
