package lxc

import (
	"fmt"
	"strings"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/lxc/live"
	"etcpve/agents/lxc/record"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A Step is a kind of action.
type Step string

// The steps of a container's life.
const (
	Start    Step = "start"
	Shutdown Step = "shut down"
	Kill     Step = "kill"
	RunOn    Step = "cancel the shutdown"
	Freeze   Step = "freeze"
	Thaw     Step = "thaw"
	WriteOff Step = "write power: stopped"
	Reap     Step = "clean up"
	Blame    Step = "record crash"
	Return   Step = "let it come back"
	Change   Step = "change"
)

// An Action is one step of one container.
type Action struct {
	Step    Step
	Desired Desired     // what it is a step towards
	Change  live.Change // of a Change
	Reason  string
	Reboot  bool // a Start that the container has asked for itself, at which no hookscript is run
}

// String is the action as it is printed and logged.
func (a Action) String() string {
	switch {
	case a.Step == Change:
		return a.Change.String()
	case a.Reason != "":
		return fmt.Sprintf("%s: %s", a.Step, a.Reason)
	}
	return string(a.Step)
}

// A State is what the node shows of one container.
type State struct {
	Known  bool          // it has a record here
	Record record.Record // zero if it has none
	Alive  bool          // the process that holds it is there
	Frozen bool
	Deaf   bool            // it was asked to switch off, and its first process does not handle the signal
	Stirs  bool            // some of its processes are not frozen yet
	Ended  string          // how it said that it would end: "stop" or "reboot"
	Failed string          // how its first program failed, "" if it did not
	Busy   map[string]bool // keys of mount points that it does not let go
	Leases []string        // what NICs have got whose addresses the node asks for
	Now    time.Time
}

// word is the state for the status document.
func (s State) word() string {
	switch {
	case s.Alive && s.Frozen:
		return "paused"
	case s.Alive:
		return "running"
	case s.Record.Crash != "":
		return "crashed"
	}
	return "stopped"
}

func wanted(p power.State) bool { return p == power.Running || p == power.Paused }

// lock is why a container may not be started or stopped now, "" if it may. A mounted one may.
func (d Desired) lock() string {
	if l := d.Config["lock"]; l != "mounted" && !d.SkipLock {
		return l
	}
	return ""
}

// Plan is pure: the run state first, then what a running container can take at once.
func (a *Agent) Plan(d Desired, o State) []Action {
	actions, _ := plan(d, o)
	return actions
}

func plan(d Desired, s State) (actions []Action, pending []live.Pending) {
	step := func(step Step, reason string) {
		actions = append(actions, Action{Step: step, Desired: d, Reason: reason})
	}
	asked := !s.Record.Stopping.IsZero()
	switch {
	case !s.Alive && s.Known && s.Ended == "reboot" && d.Text != nil && wanted(d.Power) && !asked:
		if d.Deferred != "" {
			return nil, []live.Pending{{Key: "power", Reason: d.Deferred}}
		}
		actions = append(actions, Action{Step: Start, Desired: d, Reason: "it boots again", Reboot: true})
	case !s.Alive && s.Known && wanted(d.Power) && !asked && returns(d, s):
		reason := s.Failed
		if s.Ended == "" {
			reason = holderGone
		}
		step(Return, reason)
	case !s.Alive && s.Known && s.Ended != "":
		if d.Text != nil && wanted(d.Power) && !asked {
			step(WriteOff, "the container has switched itself off")
		}
		step(Reap, "")
	case !s.Alive && s.Known && s.Record.Begun && s.Record.Crash == "" && wanted(d.Power) && !asked:
		step(Blame, holderGone)
	case !s.Alive:
		return planStopped(d, s, step, &actions)
	case d.Text == nil: // a file may have been removed by mistake: that is for a person to decide
	case d.Power == power.Stopped:
		planStop(d, s, step)
		if s.Deaf {
			return actions, []live.Pending{{Key: "power", Reason: "the container's first process does not handle the shutdown signal"}}
		}
		return actions, []live.Pending{{Key: "power", Reason: "waits for the container to switch off"}}
	case d.Power == power.Paused && (!s.Frozen || s.Stirs) && d.lock() == "":
		step(Freeze, "")
	case d.Power == power.Running && s.Frozen && d.lock() == "":
		step(Thaw, "")
	}
	if !s.Alive || d.Text == nil || len(actions) > 0 {
		return actions, nil
	}
	changes, pending := live.Plan(s.Record.Config, d.Config, s.Busy)
	for _, c := range changes {
		switch {
		case c.Do == live.Plug && isUnmade(c.Key, c.Value):
			pending = append(pending, live.Pending{Key: c.Key, Reason: notMade})
		case c.Do != live.Adopt && d.Config["lock"] != "":
			pending = append(pending, live.Pending{Key: c.Key, Reason: "CT is locked (" + d.Config["lock"] + ")"})
		case s.Frozen && (c.Do == live.Plug || c.Do == live.Unplug):
			pending = append(pending, live.Pending{Key: c.Key, Reason: "waits until the container goes on"})
		default:
			actions = append(actions, Action{Step: Change, Desired: d, Change: c})
		}
	}
	return actions, pending
}

const holderGone = "its holder is gone"

// returns reports whether a container that has ended by itself is to be started again.
func returns(d Desired, s State) bool {
	if d.Text == nil || s.Ended == "" && !s.Record.Begun {
		return false // it has not just ended
	}
	switch d.Main.Get("restart") {
	case "always":
		return true
	case "on-failure":
		return s.Failed != "" || s.Ended == ""
	}
	return false
}

// planStopped is for a container that does not run.
func planStopped(d Desired, s State, step func(Step, string), actions *[]Action) ([]Action, []live.Pending) {
	if d.Text == nil || !wanted(d.Power) {
		if s.Known {
			step(Reap, "")
		}
		return *actions, nil
	}
	wait := func(key, reason string) ([]Action, []live.Pending) {
		return *actions, []live.Pending{{Key: key, Reason: reason}}
	}
	key, unmade := unmade(d)
	switch {
	case !s.Record.Again.IsZero() && s.Record.Mark == d.Mark && s.Now.Before(s.Record.Again):
		return wait("power", "the container starts again at "+s.Record.Again.Format(time.TimeOnly))
	case s.Record.Again.IsZero() && s.Record.Crash != "" && s.Record.Mark == d.Mark:
		return wait("power", "the container crashed; write power or configuration to start it again")
	case d.lock() != "":
		return wait("power", "CT is locked ("+d.lock()+")")
	case d.Deferred != "":
		return wait("power", d.Deferred)
	case unmade:
		return wait(key, notMade)
	}
	step(Start, "")
	return *actions, nil
}

// notMade is why a mount point waits whose volume is asked for by its size.
const notMade = "its volume is not made yet"

func isUnmade(key, value string) bool {
	v, err := guest.ParseVolume(layout.LXC, key, value)
	if err != nil {
		return false
	}
	_, _, is := guest.NewVolume(v.Volume)
	return is
}

// unmade returns the key of a volume that is yet to be made.
func unmade(d Desired) (key string, found bool) {
	for _, v := range guest.Volumes(layout.LXC, d.Main) {
		if isUnmade(v.Key, d.Main.Get(v.Key)) {
			return v.Key, true
		}
	}
	return "", false
}

// planStop is for a running container that should not run.
func planStop(d Desired, s State, step func(Step, string)) {
	limit := power.DownTime(d.Config["startup"])
	switch asked := s.Record.Stopping; {
	case d.lock() != "":
	case d.Shutdown != nil:
		planShutdown(d.Shutdown, s, step)
	case asked.IsZero(), s.Record.Unsent && s.Now.Before(asked.Add(limit)):
		if s.Frozen {
			step(Thaw, "to switch off")
		}
		step(Shutdown, "")
	case !s.Now.Before(asked.Add(limit)):
		step(Kill, "it did not switch off within "+strings.TrimSuffix(limit.String(), "0s"))
	}
}

// planShutdown is for a container that a task shuts down. What happens at the timeout is up to
// the task, unless that has died.
func planShutdown(task *power.Shutdown, s State, step func(Step, string)) {
	switch {
	case task.Abandoned(s.Now) && task.Force:
		step(Kill, "it did not switch off within the timeout of the shutdown")
	case task.Abandoned(s.Now):
		step(RunOn, "it did not switch off within the timeout")
	case s.Record.Stopping.Before(task.Begun.Truncate(time.Second)), s.Record.Unsent && !s.Deaf:
		if s.Frozen {
			step(Thaw, "to switch off")
		}
		step(Shutdown, "")
	}
}
