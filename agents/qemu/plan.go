package qemu

import (
	"slices"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/cfs/layout"
)

// The steps besides those of package power.
const (
	Change     power.Verb = "change"    // hot-plugs a setting
	Reconnect  power.Verb = "reconnect" // puts a NIC back into its bridge
	BlockNIC   power.Verb = "block NIC" // takes down the link of a NIC without a bridge, for the firewall
	UnblockNIC power.Verb = "unblock NIC"

	KeepForBackup power.Verb = "keep QEMU for the backup" // takes the place of the clean-up
	BootAgain     power.Verb = "start in the backup's QEMU"

	DropMemory      power.Verb = "discard the outdated saved memory"
	MoveCloudRecord power.Verb = "remove [special:cloudinit]"
)

// An Action is one step of one VM.
type Action struct {
	power.Transition
	Desired Desired         // what it is a step towards
	Change  hotplug.Action  // of a Change
	Port    bridgeport.Port // of a Reconnect; of BlockNIC and UnblockNIC, only its key
}

// String is the action as it is printed and logged.
func (a Action) String() string {
	if a.Verb == Change {
		return a.Change.String()
	}
	return a.Transition.String()
}

// Describe returns the action as data.
func (a Action) Describe() reconcile.Step {
	step := a.Transition.Describe(layout.QEMU, a.Desired.VMID)
	if c := a.Change; a.Verb == Change {
		step.Verb, step.Reason = string(c.Do), c.Key+" has changed"
		step.Interrupts = c.Do == hotplug.UnplugDisk || c.Do == hotplug.UnplugNIC || c.Do == hotplug.UnplugUSB
	}
	return step
}

// plan compares what is asked with what is there: the run state first, then the hardware. It is pure.
func plan(d Desired, s State) (actions []Action, run power.Decision) {
	run = planPower(d, s)
	if s.Orphan {
		actions = append(actions, Action{Transition: power.Transition{Verb: power.DoAdopt}, Desired: d})
	}
	for _, step := range run.Steps {
		actions = append(actions, Action{Transition: step, Desired: d})
	}
	if len(actions) == 0 {
		actions = planLeftovers(d, run)
	}
	if !run.Steady {
		return actions, run
	}
	changed, pending := changes(d, s)
	for _, p := range pending {
		run.Pending = append(run.Pending, reconcile.Pending(p))
	}
	for _, c := range changed {
		if slices.Contains(s.Findings.Stuck, c.Key) { // the findings say why
			continue
		}
		if lock := d.Config["lock"]; lock == "" {
			actions = append(actions, Action{Transition: power.Transition{Verb: Change}, Desired: d, Change: c})
		} else if c.Do != hotplug.Adopt {
			run.Pending = append(run.Pending, reconcile.Pending{Key: c.Key, Reason: "VM is locked (" + lock + ")"})
		}
	}
	blocks, waiting := planBlocks(d, s.Record)
	actions, run.Pending = append(blocks, actions...), append(run.Pending, waiting...)
	if len(actions) == 0 { // a change may move the NIC
		for _, p := range s.Findings.Detached {
			actions = append(actions, Action{Transition: power.Transition{Verb: Reconnect, Reason: p.Key + " has left bridge " + p.Bridge}, Desired: d, Port: p})
		}
	}
	return actions, run
}

// planLeftovers removes from the file of an unlocked VM what describes it no more.
func planLeftovers(d Desired, run power.Decision) (actions []Action) {
	if d.file == nil || d.file.Main.Has("lock") || d.Standing.Why != "" {
		return nil
	}
	if run.Steady && d.file.Main.Has("vmstate") {
		actions = append(actions, Action{Transition: power.Transition{Verb: DropMemory}, Desired: d})
	}
	if d.hasCloudRecord() {
		actions = append(actions, Action{Transition: power.Transition{Verb: MoveCloudRecord}, Desired: d})
	}
	return actions
}

// goal translates a VM's configuration for the run-state machine.
func (d Desired) goal() power.Goal {
	g := power.Goal{
		Request: d.Request, Kind: layout.QEMU, Configured: d.Text != nil, DownTime: power.DownTime(d.Config["startup"]),
		NoACPI: !d.Config.Bool("acpi", true), Freeze: d.Config.Bool("freeze", false), Planned: d.inputs.Planned,
	}
	g.Elsewhere, g.Departing = d.Standing.Why, d.Standing.IsDeparting()
	if !d.SkipLock {
		g.StopLock = d.Config["lock"]
	}
	if g.StopLock != suspended { // a start is what ends that lock
		g.StartLock = g.StopLock
	}
	if d.file != nil {
		g.Source, g.Unusable = d.file.Main.SourceKey(layout.QEMU), d.file.StartError()
	}
	if unmade, ok := hotplug.Unmade(d.Config); ok {
		g.Unmade = reconcile.Pending(unmade)
	}
	return g
}

// phases translates QEMU's run states.
var phases = map[string]power.Phase{
	"running": power.PhaseRunning, "paused": power.PhasePaused, "prelaunch": power.PhasePrelaunch,
	monitor.StatusIOError: power.PhaseIOError, "inmigrate": power.PhaseIncoming, "shutdown": power.PhaseEnded,
}

// runStatus translates what the node shows of a VM for the run-state machine.
func (s State) runStatus() power.Status {
	r := s.Record
	status := power.Status{
		Now: s.Now, Crashed: r.Crash != "", CrashMark: r.Mark, ErrorMark: r.Halted, FirstAsked: r.Stopping, LastAsked: r.Pressed, Misses: true,
	}
	if r.Pressed.IsZero() {
		status.LastAsked = r.Stopping // it was killed without being asked
	}
	switch phase, ok := phases[s.Status]; {
	case ok:
		status.Phase = phase
	case s.Silent != "":
		status.Phase = power.PhaseSilent
	case s.Status != "":
		status.Phase = power.PhaseOther
	case !s.Known:
		status.Phase = power.PhaseAbsent
	case s.Ended != "":
		status.Phase = power.PhaseEnded
	case r.Process.PID != 0 && r.Crash == "":
		status.Phase, status.Failure = power.PhaseVanished, "QEMU has exited"
	default:
		status.Phase = power.PhaseLeftover
	}
	return status
}
