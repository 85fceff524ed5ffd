package power

import (
	"cmp"
	"fmt"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/layout"
)

// DoAdopt is the step that records the process of a guest which an earlier agent has started,
// but has ended too early to record.
const DoAdopt Verb = "adopt"

// usualReasons explain the steps whose Transition has no reason of its own.
var usualReasons = map[Verb]string{
	DoStart:         "the power file asks for it",
	DoShutdown:      "the power file says stopped, or the node goes down",
	DoPause:         "the power file says paused",
	DoResume:        "the power file says running",
	DoCleanUp:       "the guest has ended",
	DoRestartLater:  "the guest has ended and has a restart policy",
	DoRecordIOError: "a disk has refused a write",
	DoRetryIO:       "a file of the guest was written after the I/O error",
	DoAdopt:         "an earlier agent has started the guest",
}

// Describe returns a step of a guest as data.
func (t Transition) Describe(kind layout.Kind, vmid uint32) reconcile.Step {
	noun := "vm"
	if kind == layout.LXC {
		noun = "ct"
	}
	return reconcile.Step{
		Object: fmt.Sprint(noun, " ", vmid), Verb: string(t.Verb), Reason: cmp.Or(t.Reason, usualReasons[t.Verb]),
		Interrupts: t.Verb == DoShutdown || t.Verb == DoKill || t.Verb == DoPause,
	}
}
