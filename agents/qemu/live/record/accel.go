package record

import (
	"slices"
	"strings"
)

// Values of Record.Accel. All others are made by Fallback.
const (
	KVM               = "kvm"
	EmulatedOnRequest = "tcg (kvm: 0)"
	EmulatedForeign   = "tcg (the guest's CPU architecture differs from the node's)"
)

// Fallback returns the accelerator of a VM that should use KVM, but cannot for a reason.
func Fallback(reason string) string { return "tcg (" + reason + ")" }

// FallbackReason returns the reason in an accelerator that Fallback has made.
func FallbackReason(accel string) (reason string, isFallback bool) {
	reason, hasReason := strings.CutPrefix(accel, "tcg (")
	if !hasReason || accel == EmulatedOnRequest || accel == EmulatedForeign {
		return "", false
	}
	return strings.TrimSuffix(reason, ")"), true
}

// AllWarnings returns the record's warnings, and one more if the VM is emulated against its configuration.
func (r Record) AllWarnings() []string {
	reason, isFallback := FallbackReason(r.Accel)
	if !isFallback {
		return r.Warnings
	}
	return append(slices.Clip(r.Warnings), "kvm: the VM is emulated, which is very slow: "+reason)
}
