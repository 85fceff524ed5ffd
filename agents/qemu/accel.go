package qemu

import (
	"context"
	"fmt"

	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/datacenter"
)

// accelerator returns what would run a VM that starts now: kvm, or tcg with the reason.
func (a *Agent) accelerator(ctx context.Context, c cmdline.Config) string {
	switch {
	case !c.Bool("kvm", true):
		return record.EmulatedOnRequest
	case a.binaryFor(c) != a.Binary:
		return record.EmulatedForeign
	case a.NoKVM:
		return record.Fallback("KVM is disabled for this agent")
	}
	if answer := a.prober.Ask(ctx); !answer.KVM {
		return record.Fallback(answer.Reason)
	}
	return record.KVM
}

// checkFallback refuses to emulate a VM that should use KVM, if the cluster has require-kvm.
func (a *Agent) checkFallback(accel string) error {
	reason, isFallback := record.FallbackReason(accel)
	if !isFallback {
		return nil
	}
	content, err := a.Tree.ReadFile(datacenter.File)
	if err != nil && !missing(err) {
		return err
	}
	if !datacenter.Parse(string(content)).IsTrue("require-kvm") {
		return nil
	}
	return &cmdline.KeyError{Key: "kvm", Err: fmt.Errorf(
		"KVM virtualisation configured, but not available: %s; %s has require-kvm, so only a VM with 'kvm: 0' is emulated", reason, datacenter.File)}
}
