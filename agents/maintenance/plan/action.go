package plan

import (
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/maintenance"
)

// A Verb says what an action does after it has saved the record.
type Verb string

// The verbs. Those from Migrate on start a task.
const (
	Note        Verb = "note"
	EnableHA    Verb = "enable maintenance mode"
	EvacuateVMs Verb = "evacuate VMs"
	DisableHA   Verb = "disable maintenance mode"
	ForgetNode  Verb = "forget"
	Reboot      Verb = "reboot"
	StartPaused Verb = "start paused"

	Migrate  Verb = "migrate"
	Balance  Verb = "balance"
	ShutDown Verb = "shut down"
	Start    Verb = "start"
	Refresh  Verb = "refresh"
	Upgrade  Verb = "upgrade"
)

// An Action replaces the node's record, and may ask for one thing.
type Action struct {
	Verb     Verb
	Text     string
	Guest    Guest
	Target   string // node
	Old, New maintenance.Record

	// Request goes into the record if the action is refused.
	Request string
	step    reconcile.Step
}

func (a Action) String() string { return a.Text }

// Describe returns the action as data.
func (a Action) Describe() reconcile.Step { return a.step }

// A Decision is an action, or the reasons for which there is none yet. With neither, all is done.
type Decision struct {
	Action  *Action
	Waiting []string
}

// IsDone reports whether nothing remains to do.
func (d Decision) IsDone() bool { return d.Action == nil && len(d.Waiting) == 0 }

func waitFor(reasons ...string) Decision { return Decision{Waiting: reasons} }
