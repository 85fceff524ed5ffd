package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	holders "etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// An Act is a kind of thing that is done to a volume.
type Act int

// The acts that CheckOwner decides on.
const (
	Read     Act = iota // copy it: nobody else may be writing to it
	Write               // run a guest on it, mount it, check it, take a snapshot of it
	Grow                // resize it
	RollBack            // return it to a snapshot
	Delete              // delete or rename it, or make it a base
)

// ErrNotOwner is the cause of all refusals of CheckOwner.
var ErrNotOwner = errors.New("the volume belongs to another guest")

type ownerError string

func (e ownerError) Error() string   { return string(e) }
func (e ownerError) Is(t error) bool { return t == ErrNotOwner }

// A copyError refuses a volume that is the replicated copy of another guest.
type copyError struct{ error }

func (e copyError) Unwrap() error { return e.error }

// An openError refuses to delete a volume only because a guest has it open.
type openError struct{ error }

func (e openError) Unwrap() error { return e.error }

// IsNeededByOther reports whether err refuses a volume that is another guest's, and not one that is only open for now.
func IsNeededByOther(err error) bool {
	return errors.Is(err, ErrNotOwner) && !errors.As(err, new(openError))
}

// RefuseCopy fails if the guest c.Guest is to get a volume that is the replicated copy of another guest.
func (c Catalog) RefuseCopy(ctx context.Context, volume string) error {
	if owner := inventory.NamedAfter(volume); owner == 0 || owner == c.Guest {
		return nil
	}
	if err := c.guard(ctx, volume, Write); errors.As(err, new(copyError)) {
		return err
	}
	return nil // other conflicts matter only when the guest starts
}

func refuse(format string, args ...any) error { return ownerError(fmt.Sprintf(format, args...)) }

// For returns the catalog that acts for a guest.
func (c Catalog) For(vmid uint32) Catalog {
	c.Guest = vmid
	return c
}

func (c Catalog) usageNow(ctx context.Context, volume string, act Act) (usage, error) {
	x, err := inventory.Current(c.Tree)
	if err != nil {
		return usage{}, err
	}
	rigor := forUse
	if act >= RollBack {
		rigor = forDestroy
	}
	return c.awaitUsage(ctx, x, volume, rigor, act)
}

// A node's status of a guest says "stopped" a moment after the guest's stop or migration has returned.
const (
	stopWait = 15 * time.Second
	stopPoll = 50 * time.Millisecond
)

// isStopping reports whether another guest has been told to stop.
func (c Catalog) isStopping(g opener) bool {
	state, _ := view.Of(c.Tree).Power(g.VMID) // if it is unreadable, nothing is waited for
	return state == "stopped" && !g.shares && g.VMID != c.Guest
}

// hasLeft reports whether the acting guest is only listed on a node that no longer holds it,
// as the source of a migration is until it has written its status.
func (c Catalog) hasLeft(g opener) bool {
	if g.VMID != c.Guest {
		return false
	}
	record, err := holders.Read(view.Of(c.Tree), g.VMID)
	return err == nil && record.Node != g.Node
}

// isWorthWaiting reports whether a guest that has a volume open may be about to close it.
func (c Catalog) isWorthWaiting(u usage, act Act) bool {
	if slices.ContainsFunc(u.open, func(g opener) bool { return c.isStopping(g) || act > Write && c.hasLeft(g) }) {
		return true
	}
	if !slices.ContainsFunc(u.open, func(g opener) bool { return g.unconfirmed }) || c.decide(u, act) == nil {
		return false
	}
	// Of two guests that start at once, only the owner waits. The other one fails and so makes way.
	return act != Write || u.owner.Guest != nil && u.owner.VMID == c.Guest
}

// awaitUsage repeats usageOf, for stopWait at most, until none of the guests that have the volume open is about to close it.
func (c Catalog) awaitUsage(ctx context.Context, x *inventory.Index, volume string, rigor rigor, act Act) (usage, error) {
	for late := time.After(stopWait); ; {
		u, err := c.usageOf(ctx, x, volume, rigor)
		if err != nil || !c.isWorthWaiting(u, act) {
			return u, err
		}
		select {
		case <-time.After(stopPoll):
		case <-late:
			return u, nil
		case <-ctx.Done():
			return u, ctx.Err()
		}
	}
}

// AwaitClosed waits, for stopWait at most, until no status and no holder record says that the guest c.Guest runs.
func (c Catalog) AwaitClosed(ctx context.Context) error {
	x, err := inventory.Current(c.Tree)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(stopWait); ; {
		runs, err := x.Runs(c.Guest, c.Node)
		if err != nil || len(runs) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("node %s has not reported that it has stopped", runs[0].Node)
		}
		if err := wait.Sleep(ctx, stopPoll); err != nil {
			return err
		}
	}
}

// CheckOwner refuses an act that the guest c.Guest may not do to a volume ID or path, because another
// guest owns it, names it or has it open. Without a guest, the act is the operator's, who may only
// remove what no guest needs. The catalog's own methods ask here; so must whoever lets QEMU or
// the kernel write to a volume.
func (c Catalog) CheckOwner(ctx context.Context, volume string, act Act) error {
	if c.Guest == 0 && act != Delete {
		return nil
	}
	u, err := c.usageNow(ctx, volume, act)
	if err != nil {
		return err
	}
	return c.decide(u, act)
}

func (c Catalog) decide(u usage, act Act) error {
	if u.replicationJob != "" && act != Read {
		return copyError{refuse("it is the copy of guest %d that replication job %s keeps; remove the job first", u.VMID, u.replicationJob)}
	}
	if act == Delete {
		return c.mayRemove(u)
	}
	me, named := u.claimantOf(c.Guest)
	shares := named && !slices.ContainsFunc(me.places, func(m inventory.Mention) bool {
		return !m.Shares && (m.Attached || m.Snapshot != "" && len(me.attached()) == 0)
	}) && slices.ContainsFunc(me.places, func(m inventory.Mention) bool { return m.Shares })
	if act <= Write && (u.Base || shares || u.Directory && !me.has("rootfs")) {
		return nil
	}
	for _, g := range u.open {
		other, _ := u.claimantOf(g.VMID)
		switch {
		case g.VMID == c.Guest && act <= Write: // it migrates; two starts are kept apart elsewhere
		case act == Grow && shares, act <= Grow && g.shares, act <= Write && u.Directory && other.Guest != nil && !other.has("rootfs"):
		default:
			return refuse("guest %d has it open on node %s", g.VMID, g.Node)
		}
	}
	owner, owned := u.owner, u.owner.Guest != nil
	switch {
	case act == Read || !owned || owner.VMID == c.Guest || act == Grow && shares:
		return nil
	case act == Write && named && mayBorrow(me, owner):
		return nil
	case act == Grow && named && len(owner.attached()) == 0 && !me.SharesIdentity(owner.Guest):
		return nil
	}
	return refuse("it belongs to guest %d (%s)", owner.VMID, owner.Path())
}

func (g claimant) has(key string) bool {
	return slices.ContainsFunc(g.places, func(m inventory.Mention) bool { return m.Attached && m.Key == key })
}

// root returns a container's root volume, or "" if it has none yet.
func (g claimant) root() string {
	for _, m := range g.Mentions {
		if m.Attached && m.Key == "rootfs" {
			return m.Volume
		}
	}
	return ""
}

// mayBorrow tells a disk that was attached to a second guest on purpose, as to repair it, from
// one that a copy of the owner's configuration names.
func mayBorrow(me, owner claimant) bool {
	theirs := owner.attached()
	switch {
	case me.SharesIdentity(owner.Guest):
		return false
	case me.has("rootfs"):
		return !owner.has("rootfs") && (len(theirs) == 0 || !owner.namedAfter)
	case !owner.namedAfter && me.Identity["smbios1"] != "" && owner.Identity["smbios1"] != "":
		return true // two VMs that take turns on a disk of the node
	case me.Kind == layout.LXC && len(me.Identity) > 0 && len(owner.Identity) > 0 && me.root() != owner.root():
		return true // two containers, each with its own root and MAC addresses, that take turns on a mount point
	}
	return !slices.ContainsFunc(theirs, func(m inventory.Mention) bool { return me.has(m.Key) })
}

func (c Catalog) mayRemove(u usage) error {
	for _, g := range u.named {
		if g.VMID == c.Guest {
			continue
		}
		if c.Guest != 0 {
			return refuse("%s names it too", g.Path())
		}
		for _, m := range g.places {
			switch {
			case m.Snapshot != "":
				return refuse("guest %d needs it for the snapshot '%s'", g.VMID, m.Snapshot)
			case m.Attached || m.Key == "vmstate":
				return refuse("guest %d uses it as %s; detach it first", g.VMID, m.Key)
			case g.Protected:
				return refuse("guest %d lists it as %s - protection mode enabled", g.VMID, m.Key)
			case g.Kind == layout.LXC && slices.ContainsFunc(u.open, func(o opener) bool { return o.VMID == g.VMID }):
				return refuse("container %d runs and may still have it mounted; use 'pct set %[1]d --delete %s'", g.VMID, m.Key)
			}
		}
	}
	if len(u.open) > 0 {
		g := u.open[0]
		if g.isOutOfSight {
			return refuse("container %d runs and may still have it mounted; free it on node %s, which can check that", g.VMID, g.Node)
		}
		return openError{refuse("guest %d has it open on node %s", g.VMID, g.Node)}
	}
	return nil
}

// guard is CheckOwner with the volume in its error.
func (c Catalog) guard(ctx context.Context, volume string, act Act) error {
	if err := c.CheckOwner(ctx, volume, act); err != nil {
		return fmt.Errorf("volume '%s': %w", volume, err)
	}
	return nil
}

// CheckDrives refuses the drives and mount points that a guest may not run with, by key. Unless the
// answer has to be exact, it may be two seconds behind other guests' changes.
func (c Catalog) CheckDrives(ctx context.Context, config *guest.Config, exact bool) (map[string]error, error) {
	refused := map[string]error{}
	var x *inventory.Index
	for _, m := range inventory.Mentions(config) {
		if !m.Attached || m.Shares {
			continue
		}
		var err error
		if x == nil && exact {
			x, err = inventory.Current(c.Tree)
		} else if x == nil {
			x, err = inventory.Recent(c.Tree, config)
		}
		if err != nil {
			return nil, err
		}
		var u usage
		if exact {
			u, err = c.For(config.VMID).awaitUsage(ctx, x, m.Volume, forUse, Write)
		} else {
			u, err = c.For(config.VMID).usageOf(ctx, x, m.Volume, forStatus)
		}
		if err != nil {
			return nil, err
		}
		if me, _ := u.claimantOf(config.VMID); !me.has(m.Key) { // the line is not saved yet
			u.named = slices.DeleteFunc(u.named, func(g claimant) bool { return g.VMID == config.VMID })
			u.named = append(u.named, claimant{inventory.Describe(c.Node, config), []inventory.Mention{m}, u.VMID == config.VMID})
		}
		if err := c.For(config.VMID).decide(u, Write); err != nil {
			refused[m.Key] = fmt.Errorf("volume '%s': %w", m.Volume, err)
		}
	}
	return refused, nil
}

// Users says who has to do with a volume, under whatever name.
type Users struct {
	Own    []inventory.Mention // where the guest c.Guest names it
	Owner  *inventory.Guest    // nil if no guest names it
	Others bool                // another guest names it or has it open
	Taken  bool                // another guest, which is no copy of this one, has it attached
}

// Users returns the guests that have to do with a volume ID or path.
func (c Catalog) Users(ctx context.Context, volume string) (Users, error) {
	x, err := inventory.Current(c.Tree)
	if err != nil {
		return Users{}, err
	}
	u, err := c.usageOf(ctx, x, volume, forDestroy)
	all := Users{Owner: u.owner.Guest, Others: len(u.open) > 0}
	for _, g := range u.named {
		if g.VMID == c.Guest {
			all.Own = g.places
			continue
		}
		me := x.Find(c.Guest)
		all.Others = true
		all.Taken = all.Taken || len(g.attached()) > 0 && (me == nil || !me.SharesIdentity(g.Guest))
	}
	return all, err
}

// Owner returns the guest that a volume ID or path belongs to, or nil if no guest names it. It is cheaper
// than Users, because it does not look for the files of all other guests' volumes again.
func (c Catalog) Owner(ctx context.Context, volume string) (*inventory.Guest, error) {
	x, err := inventory.Current(c.Tree)
	if err != nil {
		return nil, err
	}
	u, err := c.usageOf(ctx, x, volume, forOwner)
	return u.owner.Guest, err
}

// CheckSnapshotOwner refuses to delete a snapshot of another guest's volume that this other guest has too.
func (c Catalog) CheckSnapshotOwner(ctx context.Context, volume, name string) error {
	if c.Guest == 0 {
		return nil
	}
	u, err := c.usageNow(ctx, volume, RollBack)
	if owner := u.owner; owner.Guest != nil && owner.VMID != c.Guest &&
		slices.ContainsFunc(owner.places, func(m inventory.Mention) bool { return m.Snapshot == name }) {
		return refuse("volume '%s': its snapshot '%s' belongs to guest %d", volume, name, owner.VMID)
	}
	return err
}
