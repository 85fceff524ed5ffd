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
	DoStart:         "the power file requests it",
	DoShutdown:      "the power file requests 'stopped', or the node is shutting down",
	DoPause:         "the power file requests 'paused'",
	DoResume:        "the power file requests 'running'",
	DoCleanUp:       "the guest's process has exited",
	DoRestartLater:  "the guest's process has exited, and the guest has a restart policy",
	DoRecordIOError: "a write to one of the guest's disks failed",
	DoRetryIO:       "the guest's configuration or power file was saved after the I/O error",
	DoAdopt:         "the guest was started before this agent was restarted",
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
