package verbs

import (
	"slices"
	"strings"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/cfs/format/guest"
)

func TestAHibernatedVMLosesItsMemoryOnlyOnRequest(t *testing.T) {
	n := newNode(t)
	hibernateAndLoseLock := func() {
		n.do(Suspend, 100, "todisk", "1")
		if err := n.Unlock(t.Context(), 100); err == nil || !strings.Contains(err.Error(), "'qm start 100' resumes it, and 'qm set 100 --delete vmstate'") {
			t.Errorf("unlock returned %v, want a refusal that names both ways", err)
		}
		n.has(100, "lock: suspended", "vmstate: ")
		n.do(Configure, 100, "delete", "lock", "skiplock", "1")
		n.fails("'qm set 100 --delete vmstate' discards", Start, 100, "skiplock", "1")
	}
	n.do(Create, 100, blank()...)
	n.do(Start, 100)

	hibernateAndLoseLock()
	n.must(n.Write(t.Context(), "power/100", string(power.Running)+"\n"))
	n.until("the agent's refusal", func() bool { return strings.Contains(n.said(100), "'qm set 100 --lock suspended'") })
	n.status(100, "stopped")
	n.do(Configure, 100, "lock", "suspended")
	n.status(100, "running")
	if argv := n.argv(100); !slices.Contains(argv, "-incoming") {
		t.Errorf("the VM has booted, want it to resume: %q", argv)
	}

	hibernateAndLoseLock()
	n.do(Configure, 100, "delete", "vmstate")
	n.has(100, "!vmstate:", "!running")
	n.volumes("local", 100)
	n.do(Start, 100)
	if argv := n.argv(100); slices.Contains(argv, "-incoming") {
		t.Errorf("the VM has resumed, want it to boot: %q", argv)
	}
}

func TestARunningVMDropsSavedMemoryWithoutALock(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank()...)
	n.do(Start, 100)
	n.do(Snapshot, 100, "snapname", "kept", "vmstate", "1")
	for _, volume := range []string{"local:100/vm-100-state-kept.raw", n.disk(100, "raw")} {
		n.must(n.Edit(t.Context(), 100, func(c *guest.Config) error {
			c.Main.Set("vmstate", volume)
			c.Main.Set("runningcpu", "kvm64")
			return nil
		}))
		n.until("that the memory is dropped", func() bool {
			main, _, _ := strings.Cut(n.conf(100), "[kept]")
			return !strings.Contains(main, "vmstate:") && !strings.Contains(main, "runningcpu:")
		})
	}
	n.do(Stop, 100) // which waits for the agent's step
	n.volumes("local", 100, "100/vm-100-state-kept.raw")
}
