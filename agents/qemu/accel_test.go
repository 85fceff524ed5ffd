package qemu

import (
	"testing"

	"etcpve/agents/guest/power"
)

func TestEmulationIsAWarningOrARefusal(t *testing.T) {
	n := newNode(t)
	const vm = "memory: 16\nacpi: 0\nvga: none\nfreeze: 1\nstartup: down=0"
	n.conf(vm)
	n.power(power.Running)
	n.begin()
	n.awaitStatus("warning", "kvm: the VM is emulated, which is very slow: KVM is disabled for this agent")
	n.power(power.Stopped)
	n.awaitStatus("guest", "stopped")
	n.awaitStatus("warning", "")

	n.write("datacenter.cfg", "require-kvm: 1\n")
	n.power(power.Running)
	n.awaitError("KVM virtualisation configured, but not available: KVM is disabled for this agent")
	if got := n.status("guest"); got != "stopped" {
		t.Errorf("the refused VM is %s, want stopped", got)
	}

	n.conf(vm, "kvm: 0")
	n.awaitStatus("accel", "tcg (kvm: 0)")
	if got := n.status("warning"); got != "" {
		t.Errorf("a VM with kvm: 0 has the warning %q, want none", got)
	}
}
