package node

import (
	"cmp"
	"slices"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/fence"
	"etcpve/agents/ha/files"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// Admission keeps HA guests off a node that would not be fenced. The agents of guests and the target
// of a migration ask it. Its fields are those of the Options.
type Admission struct {
	Tree   pvefs.Tree
	RunDir string
}

// WhyNotAdmitted says why a guest must not start or arrive on the local node g.Node now; "" if it may.
func (a Admission) WhyNotAdmitted(g layout.Guest) string {
	tree, sid := files.Tree{Root: a.Tree}, resources.ID(g.Kind, g.VMID)
	services, err := tree.Services()
	if err != nil {
		return "cannot tell whether HA manages the guest: " + err.Error()
	}
	if !services.Managed(sid) {
		return ""
	}
	status, err := tree.Status()
	if err != nil {
		return "cannot read the status of HA, which manages the guest: " + err.Error()
	}
	return status.WhyNotAdmitted(sid, g.Node, a.isGuarded(sid))
}

// isGuarded reports whether the watchdog would end a service before another node can take this one's lock.
// It reads the run directory, because the node's lrm_status may date from before a reset.
func (a Admission) isGuarded(sid string) bool {
	o := Options{RunDir: cmp.Or(a.RunDir, DefaultRun)}
	_, _, isArming := o.ledger().Recall(arming)
	var list guarded
	return o.isArmed(fence.LRM) && !isArming && statefile.Load(o.guardedFile(), guardedFormat, &list) == nil && slices.Contains(list.Services, sid)
}

// arming is the note in the ledger that the LRM has opened the watchdog, and has not renewed its lock since.
const arming = "arming"

// An admittingWatchdog is that of the LRM. No guest is admitted before its first update, because the LRM
// closes it again if the renewal after its opening fails.
type admittingWatchdog struct {
	ha.Watchdog
	ledger fence.Ledger
}

func (w admittingWatchdog) Open() error {
	if err := w.ledger.Note(arming, time.Now(), 0); err != nil {
		return err
	}
	return w.Watchdog.Open()
}

func (w admittingWatchdog) Update() {
	w.Watchdog.Update()
	_ = w.ledger.Forget(arming) // guests are refused until a later update removes it
}
