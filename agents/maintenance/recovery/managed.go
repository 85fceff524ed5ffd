package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/ha"
	hafiles "etcpve/agents/ha/files"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

// An outlook says what HA will do about a resource of a dead node.
type outlook struct {
	Obstacle string // why HA does not recover it, and what helps; "" if HA will
	IsFrozen bool   // HA is armed, and only lacks the proof that the node is off
	IsToRun  bool
}

// outlookOf is pure.
func outlookOf(sid string, request ha.Request, status ha.ManagerStatus) outlook {
	o := outlook{IsToRun: request == ha.WantStarted}
	var state ha.ServiceState // the master has none for a new resource
	if s := status.Services[sid]; s != nil {
		state = s.State
	}
	set := "'ha-manager set " + sid + " --state "
	switch {
	case request == ha.WantIgnored:
		o.Obstacle = "its entry in " + resources.File + " is invalid; correct it"
	case state == ha.Recovery:
		o.Obstacle = "HA has found no node for it yet; see 'ha-manager status'"
	case state == ha.Fence: // disarming waits for it
	case status.Disarm != nil:
		o.Obstacle = "HA is disarmed; run 'ha-manager crm-command arm-ha', and recover it again"
	case state == ha.Freeze:
		o.IsFrozen = true
		o.Obstacle = fmt.Sprintf("it is frozen; run %signored', recover it again, and run %s%s'", set, set, request)
	case state == ha.Failed:
		o.Obstacle = fmt.Sprintf("it is in the state error; run %sdisabled', and then %sstarted'", set, set)
	case request == ha.WantDisabled:
		o.Obstacle = fmt.Sprintf("it is disabled; run %sstopped' or %sstarted'", set, set)
	}
	return o
}

// allows reports whether a resource can be recovered from a source by hand. A copy also serves one for which HA finds
// none that is new enough.
func (o outlook) allows(source string) bool {
	return source == FromCopy || o.IsFrozen && source != FromBackup
}

// readOutlook is for a guest that HA manages.
func (o Options) readOutlook(g layout.Guest) (outlook, error) {
	files, sid := hafiles.Tree{Root: o.Tree}, resources.ID(g.Kind, g.VMID)
	status, err := files.Status()
	if err != nil {
		return outlook{}, err
	}
	configured, err := files.Configured()
	resource, isFound := configured[sid]
	if !isFound { // else err only lists mistakes in the file
		return outlook{}, errors.Join(fmt.Errorf("cannot read the HA resource %s", sid), err)
	}
	return outlookOf(sid, resource.Request, status), nil
}

// checkFrozen refuses a guest that HA manages, unless it is frozen and comes from shared storage.
func (o Options) checkFrozen(r request) (outlook, error) {
	found, err := o.readOutlook(r.guest)
	switch {
	case err != nil:
		return found, err
	case found.Obstacle == "":
		return found, fmt.Errorf("HA manages %s, and recovers it once node '%s' is fenced", r.name(), r.guest.Node)
	case !found.allows(r.Values["source"]):
		return found, fmt.Errorf("HA manages %s, but does not recover it: %s", r.name(), found.Obstacle)
	}
	return found, nil
}

// How long the HA master gets to let go of a resource, and how often its status is read.
const (
	releaseTimeout = 25 * time.Second
	releasePoll    = 100 * time.Millisecond
)

// moveFrozen recovers a frozen resource from shared storage. HA ignores it during the move, and then
// takes it up on its new node. After a failed move it stays ignored, because the tree refuses to put
// a guest of an offline node under HA.
func (o Options) moveFrozen(ctx context.Context, r request) (err error) {
	if _, err := o.checkMovable(r); err != nil {
		return err
	}
	if !r.ha.IsToRun { // the order to stop may have come after the freeze
		if err := power.Write(o.Tree, r.guest.VMID, power.Stopped); err != nil {
			return err
		}
	}
	sid := resources.ID(r.guest.Kind, r.guest.VMID)
	former, err := o.swapRequest(ctx, r.guest, string(ha.WantIgnored))
	if err != nil {
		return err
	}
	defer func() {
		if _, failure := o.swapRequest(context.WithoutCancel(ctx), r.guest, former); failure != nil {
			const text = "HA now ignores the guest; when it is recovered, run 'ha-manager set %s --state %s': %w"
			err = errors.Join(err, fmt.Errorf(text, sid, cmp.Or(former, string(ha.WantStarted)), failure))
		}
	}()
	if err := o.awaitRelease(ctx, sid); err != nil {
		return err
	}
	return o.moveFile(ctx, r)
}

// swapRequest sets the requested state of a resource, and returns the former one. "" stands for the default.
func (o Options) swapRequest(ctx context.Context, g layout.Guest, state string) (former string, err error) {
	err = hafiles.Tree{Root: o.Tree}.Edit(ctx, resources.File, func(d *section.Document) error {
		id := fmt.Sprint(g.VMID)
		s, _ := d.Section(id) // Set refuses a missing one
		former, _ = s.Get("state")
		if former == state {
			return fmt.Errorf("somebody else has set the state of guest %s to '%s' meanwhile", id, state)
		}
		return d.Set(id, "state", cmp.Or(state, string(ha.WantStarted)))
	})
	return former, err
}

// awaitRelease waits until the master has forgotten a resource, and with it the node that it was frozen on.
func (o Options) awaitRelease(ctx context.Context, sid string) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for {
		status, err := hafiles.Tree{Root: o.Tree}.Status()
		if err != nil {
			return err
		}
		if status.Services[sid] == nil {
			return nil
		}
		if err := wait.Sleep(ctx, releasePoll); err != nil {
			return fmt.Errorf("the HA master has not released %s; try again when 'ha-manager status' shows an active master: %w", sid, err)
		}
	}
}
