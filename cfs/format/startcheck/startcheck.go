// Package startcheck carries the answer to "would this guest start here?" from pveagent, which has the
// code that starts guests, to 'pvecm check'.
package startcheck

import (
	"fmt"
	"strings"

	"etcpve/cfs/layout"
)

// Command is run as "pveagent check-starts TREE QEMU_VERSION", and prints the verdicts as a JSON array.
// An empty version stands for that of the installed QEMU.
const Command = "check-starts"

// A Verdict says whether a guest would start. Each finding has the form "key: reason; remedy".
type Verdict struct {
	Guest      layout.Guest
	Name       string
	IsTemplate bool // the verdict is that of its clones

	Obstacles   []string // why it does not start
	Differences []string // what it would get otherwise than configured
}

// IsUnchanged reports whether the guest starts as it is configured.
func (v Verdict) IsUnchanged() bool { return len(v.Obstacles)+len(v.Differences) == 0 }

// String returns the verdict as one line.
func (v Verdict) String() string {
	subject := fmt.Sprintf("VM %d", v.Guest.VMID)
	if v.Guest.Kind == layout.LXC {
		subject = fmt.Sprintf("CT %d", v.Guest.VMID)
	}
	if v.Name != "" {
		subject += " (" + v.Name + ")"
	}
	subject += " on " + v.Guest.Node + ": "
	if v.IsTemplate {
		subject += "a clone of this template "
	}
	switch {
	case v.IsUnchanged():
		return subject + "starts unchanged"
	case len(v.Obstacles) == 0:
		return subject + "starts with a difference: " + join(v.Differences)
	case len(v.Differences) == 0:
		return subject + "does not start: " + join(v.Obstacles)
	}
	return subject + "does not start: " + join(v.Obstacles) + " | also differs: " + join(v.Differences)
}

// join puts findings, some of which have several lines, on one line.
func join(findings []string) string {
	return strings.Join(strings.Fields(strings.Join(findings, " | ")), " ")
}
