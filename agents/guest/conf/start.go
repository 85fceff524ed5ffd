package conf

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// PauseReplication ends the replication run of a guest, and keeps others from beginning until resume
// is called, which is never nil. Whoever opens the guest's volumes or changes their snapshots calls it.
// A copy that was in sync is recorded as stale.
func (f Files) PauseReplication(ctx context.Context, vmid uint32) (resume func(), err error) {
	if resume, err = replica.Turns(f.Locks).Pause(ctx, vmid); err != nil {
		return resume, err
	}
	var isInSync bool
	err = f.Tree.Retry(ctx, func() (err error) {
		isInSync, err = f.hasCopyInSync(vmid)
		return err
	})
	if isInSync {
		err = replica.MarkStale(ctx, f.Tree, vmid, f.Node)
	}
	return resume, err
}

// hasCopyInSync reports whether the record forbids this node to change the guest's volumes unmirrored.
func (f Files) hasCopyInSync(vmid uint32) (bool, error) {
	r, err := replica.Read(view.Of(f.Tree), vmid)
	return r.IsLiveOn(f.Node) && r.InSync() != "", err
}

// whyNotLive says why this node's volumes of a replicated guest are not those that it may run with.
func (f Files) whyNotLive(vmid uint32) string {
	r, err := replica.Read(view.Of(f.Tree), vmid)
	if err != nil && !f.Tree.IsUnavailable(err) && !errors.Is(err, os.ErrPermission) {
		return err.Error()
	}
	return cmp.Or(r.WhyNotLive(f.Node), replica.Clearances(f.Locks).WhyWait(view.Of(f.Tree), vmid))
}

// An Admission is how HA keeps its guests off a node that would not be fenced.
type Admission interface {
	// WhyNotAdmitted says why a guest must not begin to run on the local node now; "" if it may.
	WhyNotAdmitted(layout.Guest) string
}

// WhyNotAdmitted asks the node's Admission about a guest.
func (f Files) WhyNotAdmitted(vmid uint32) string {
	if f.Admission == nil {
		return ""
	}
	return f.Admission.WhyNotAdmitted(f.Guest(vmid))
}

// RefuseStandby fails for the standby of a guest in another cluster, which is neither started nor unlocked.
func (f Files) RefuseStandby(ctx context.Context, vmid uint32) error {
	var standby string
	err := f.Tree.Retry(ctx, func() (err error) {
		standby, err = guestkit.DescribeStandby(view.Of(f.Tree), f.Kind, vmid)
		return err
	})
	if standby != "" {
		return errors.New(standby)
	}
	return err
}

// RefuseLeaving fails for a guest that its agent would not start, because the node shuts down.
func (f Files) RefuseLeaving(vmid uint32) error {
	if f.Leaves != nil && f.Leaves(vmid) {
		return fmt.Errorf("node '%s' is shutting down, or its service pve-guests is stopped", f.Node)
	}
	return nil
}

// WhyDeferred says what the start of a guest that does not run waits for; "" if for nothing.
func (f Files) WhyDeferred(vmid uint32, text []byte) string {
	return cmp.Or(f.WhyTaskDefers(vmid), f.whyNotLive(vmid), f.whyStray(vmid, text), f.WhyNotAdmitted(vmid))
}

// WhyTaskDefers names the task of this node for which the start of a guest waits; "" if there is none.
func (f Files) WhyTaskDefers(vmid uint32) string {
	switch t, err := task.DeferringStart(f.Tree, f.Node, vmid); {
	case err != nil:
		return err.Error()
	case t.Name != "":
		return t.WhyLocked()
	}
	return ""
}

// MayStart reports whether a start still holds that was planned for a text of the configuration.
// The agent asks with the node's lock of the guest, which a task may have had since the plan.
func (f Files) MayStart(vmid uint32, planned []byte) bool {
	if f.WhyTaskDefers(vmid) != "" || f.whyNotLive(vmid) != "" { // first: a task changes the file before it ends
		return false
	}
	if isInSync, err := f.hasCopyInSync(vmid); isInSync || err != nil {
		return false
	}
	now, err := f.Tree.ReadFile(f.CurrentPath(vmid))
	return err == nil && bytes.Equal(now, planned) && f.WhyNotAdmitted(vmid) == ""
}
