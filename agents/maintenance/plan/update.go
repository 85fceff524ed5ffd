package plan

import (
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/maintenance"
)

// The steps of a node's update, in their order.
const (
	Checking   = "check"
	Refreshing = "refresh"
	Listing    = "list"
	Upgrading  = "upgrade"
	Rebooting  = "reboot"
	Recovering = "health"
	Returning  = "return"
)

// rememberedUpdates is how many names a record keeps, so that an old copy of the file repeats no update.
const rememberedUpdates = 100

// A node is drained before it installs a kernel, microcode or ZFS, which need a reboot, or a QEMU, which
// its VMs use only after a migration.
var (
	bootPackage = lazyregexp.New(`^(linux-image-.*|.*-microcode|zfs-dkms)$`)
	qemuPackage = lazyregexp.New(`^qemu-system-(x86|arm)$`)
)

// Remaining returns the nodes that the update has yet to finish, in their order.
func (d Desired) Remaining() []string { return d.Update.Remaining(d.Records) }

// Turn returns the node that is being updated or comes next, or "". It may still be busy with an update that was aborted.
func (d Desired) Turn() string {
	remaining := d.Remaining()
	for _, node := range slices.Sorted(maps.Keys(d.Records)) {
		if d.Records[node].Update != nil {
			return node
		}
	}
	if len(remaining) == 0 {
		return ""
	}
	return remaining[0]
}

// isAborted reports whether the file no longer asks for the update that the node has begun.
func (p *planner) isAborted() bool {
	return p.Update == nil || p.Update.Name != p.record.Update.Name || !slices.Contains(p.Remaining(), p.Node)
}

// Timeout returns for how long a step may wait.
func (d Desired) Timeout() time.Duration {
	if d.Update == nil {
		return maintenance.DefaultTimeout
	}
	return d.Update.Timeout
}

func (p *planner) isOverdue() bool {
	u := p.record.Update
	return u != nil && !u.Paused && p.Now.Sub(time.Unix(u.Since, 0)) > p.Timeout()
}

func (p *planner) timeOut(reasons []string) Decision {
	p.record.Update.BootID = "" // so that resuming asks for the reboot again
	return p.fail("the step %s has waited for more than %d s: %s", p.record.Update.Step, int(p.Timeout().Seconds()), strings.Join(reasons, "; "))
}

// awaitReboot keeps everything else waiting until the node has another boot ID, even if the update is aborted.
func (p *planner) awaitReboot() Decision {
	switch u := p.record.Update; {
	case u == nil || u.BootID == "":
		return Decision{}
	case u.BootID == p.BootID:
		return waitFor("the node has not rebooted yet")
	}
	p.record.Update.BootID = ""
	return p.enter(Recovering)
}

func (p *planner) beginOrEndUpdate() Decision {
	switch u := p.record.Update; {
	case u == nil && p.Turn() == p.Node && !p.Update.Paused:
		p.record.Update = &maintenance.Progress{Name: p.Update.Name, Step: Checking, Since: p.Now.Unix()}
		next := p.act(Note, "begin the update %s", p.Update.Name)
		next.Action.step.Verb, next.Action.step.Interrupts = "update", p.Update.Reboot != maintenance.Never
		return next
	case u == nil:
	case p.isAborted():
		p.record.Update = nil
		return p.act(Note, "abort the update %s", u.Name)
	case u.Paused != p.Update.Paused:
		u.Paused, u.Since = p.Update.Paused, p.Now.Unix()
		return p.act(Note, "note whether the update is paused")
	}
	return Decision{}
}

func (p *planner) enter(step string) Decision {
	p.record.Update.Step, p.record.Update.Since = step, p.Now.Unix()
	return p.act(Note, "go on to the step %s", step)
}

// enterUnless goes on to a step if there is no reason to wait.
func (p *planner) enterUnless(reasons []string, step string) Decision {
	if len(reasons) > 0 {
		return waitFor(reasons...)
	}
	return p.enter(step)
}

// updateStep is reached only when no guest remains to be moved, so a node that drains for a reboot is empty here.
func (p *planner) updateStep() Decision {
	u := p.record.Update
	if u == nil {
		return Decision{}
	}
	if u.Paused {
		return waitFor("the update is paused")
	}
	switch u.Step {
	case Checking:
		return p.enterUnless(p.Observed.Problems, Refreshing)
	case Refreshing:
		return p.act(Refresh, "refresh the package index")
	case Listing:
		return p.prepareUpgrade()
	case Upgrading:
		return p.act(Upgrade, "upgrade the packages")
	case Rebooting:
		return p.reboot()
	case Recovering:
		u.Drains = false
		return p.enterUnless(p.Observed.Problems, Returning)
	}
	return p.finishUpdate()
}

func (p *planner) wantsReboot(isNeeded bool) bool {
	return p.Update.Reboot == maintenance.Always || p.Update.Reboot == maintenance.IfNeeded && isNeeded
}

// prepareUpgrade decides whether the node is drained. It begins only what it can finish.
func (p *planner) prepareUpgrade() Decision {
	reboots := p.wantsReboot(p.NeedsReboot || slices.ContainsFunc(p.Packages, bootPackage.MatchString))
	drains := reboots || slices.ContainsFunc(p.Packages, qemuPackage.MatchString)
	var reasons []string
	if reboots {
		reasons = slices.Clone(p.RebootBlockers)
	}
	p.record.Update.Drains, p.record.Update.OnlyVMs = drains, drains && !reboots
	if drains {
		reasons = append(reasons, Blockers(p.moves())...)
	}
	return p.enterUnless(reasons, Upgrading) // even without a newer package, because one may be half installed
}

func (p *planner) reboot() Decision {
	u := p.record.Update
	switch {
	case !p.wantsReboot(p.NeedsReboot):
		return p.enter(Recovering)
	case len(p.RebootBlockers) > 0:
		return waitFor(p.RebootBlockers...)
	case !u.Drains || u.OnlyVMs: // only the upgrade has shown that it is needed
		u.Drains, u.OnlyVMs = true, false
		return p.enter(Rebooting)
	}
	u.BootID, u.Since = p.BootID, p.Now.Unix()
	return p.act(Reboot, "reboot the node")
}

// finishUpdate hands the turn on, once HA too has brought its guests back.
func (p *planner) finishUpdate() Decision {
	if p.HA.IsMoving {
		return waitFor("HA is moving guests")
	}
	name := p.record.Update.Name
	remember := func(names []string) []string { return append(names[max(len(names)+1-rememberedUpdates, 0):], name) }
	p.record.Update, p.record.Updated = nil, remember(p.record.Updated)
	if !slices.ContainsFunc(p.Remaining(), func(node string) bool { return node != p.Node }) {
		p.record.Closed = remember(p.record.Closed)
	}
	return p.act(Note, "finish the update %s", name)
}
