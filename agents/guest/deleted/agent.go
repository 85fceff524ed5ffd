// Package deleted looks after the trash: it lists, restores, empties and expires its entries.
//
// The file system adds an entry when a guest's file is removed, and clears a VMID before a new
// guest gets it (cfs/format/rules/trash). This package does what may wait, and all that touches volumes.
// It never frees a volume that a guest names or has open.
package deleted

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// An Agent moves the memberships of deleted guests into their entries, has expired entries
// emptied, and keeps the trash from filling the tree. Its keys are VMIDs and usageKey.
type Agent struct {
	Tree   pvefs.Tree
	Node   string
	Notify func(context.Context, notification.Event) error
	Log    *slog.Logger

	loop   *reconcile.Loop
	warned time.Time // only the run of usageKey uses it
}

// New completes an agent.
func New(a Agent) *Agent {
	a.loop = reconcile.NewLoop(&a, reconcile.Options{Name: "trash", Tree: a.Tree, Node: a.Node, Log: a.Log, Keys: reconcile.OneKey(usageKey),
		Watches: []reconcile.Watch{{Dir: layout.TrashDir, Key: func(name string) (string, bool) {
			_, isVMID := layout.ParseVMID(name)
			return name, isVMID
		}}}})
	return &a
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop }

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error { return a.loop.Run(ctx) }

// Desired is what the tree says about one VMID in the trash.
type Desired struct {
	VMID    uint32
	Entries []trash.Entry // those that this node looks after
	Days    int
	Exists  bool            // a guest has the VMID now
	Runs    bool            // with or without its file
	Awaits  map[string]bool // by name: entries of a moved guest that can still be renumbered
	IsBack  map[string]bool // by name: entries of the guest that has the VMID
	Stale   bool            // its directory has nothing of use

	// AwaitsCopy says that a guest with a copy on this node is being deleted. If it is
	// destroyed, the copy gets an entry here, and a new file in the directory of a VMID wakes no agent.
	AwaitsCopy bool
}

// Observed is the time, and for usageKey the trash as a whole.
type Observed struct {
	Now   time.Time
	Usage Usage
}

// Desired reads the entries of a VMID.
func (a *Agent) Desired(v *view.View, key string) (d Desired, err error) {
	bin := trash.Bin{View: v}
	if d.VMID, _ = layout.ParseVMID(key); d.VMID == 0 {
		return d, nil
	}
	all, err := bin.Entries(d.VMID)
	if err != nil {
		return d, err
	}
	m, err := v.Members()
	if err != nil {
		return d, err
	}
	if d.Stale = bin.IsStale(d.VMID) && a.answersFor(v, "", m); len(all) == 0 {
		return d, nil
	}
	d.AwaitsCopy = slices.ContainsFunc(all, func(e trash.Entry) bool {
		return isUnsettled(e) && slices.ContainsFunc(e.Copies, func(c attachment.Copy) bool { return c.Node == a.Node })
	})
	d.Entries = slices.DeleteFunc(all, func(e trash.Entry) bool { return !a.answersFor(v, e.Node, m) })
	if d.Days, err = bin.Days(); err != nil || !slices.ContainsFunc(d.Entries, isUnsettled) {
		return d, err
	}
	d.Runs, d.Awaits, d.IsBack = bin.Runs(d.VMID), map[string]bool{}, map[string]bool{}
	for _, e := range d.Entries {
		if e.Reason == trash.Moved && err == nil {
			_, d.Awaits[e.Name], err = v.Locate(e.MovedTo)
		}
	}
	g, exists, failure := v.Locate(d.VMID)
	for _, e := range d.Entries {
		d.IsBack[e.Name] = exists && isUnsettled(e) && bin.IsBack(e, g)
	}
	d.Exists = exists
	return d, errors.Join(err, failure)
}

func isUnsettled(e trash.Entry) bool { return e.State != trash.Stored }

// answersFor reports whether this node looks after the entries of a node: its own, and as the
// first node those of all that are offline.
func (a *Agent) answersFor(v *view.View, node string, m members.Members) bool {
	if !m.Cluster || node == a.Node {
		return true
	}
	if !m.Quorate || m.Nodes[node].Online {
		return false
	}
	isFirst, _ := reconcile.IsFirstNode(v, a.Node, nil) // the next resync asks again
	return isFirst
}

// Observe reads the clock. One node measures the trash, without watching all its files.
func (a *Agent) Observe(ctx context.Context, key string, _ Desired) (o Observed, err error) {
	o.Now = time.Now()
	if key != usageKey {
		return o, nil
	}
	m, err := view.Of(a.Tree).Members()
	if err == nil && a.answersFor(view.Of(a.Tree), "", m) {
		o.Usage, err = Measure(trash.Dir(ctx, a.Tree))
	}
	return o, err
}

// An Action is one step for an entry.
type Action struct {
	Verb   string
	Entry  trash.Entry
	Reason string
}

// The verbs of actions.
const (
	store    = "store"
	withdraw = "withdraw"
	empty    = "empty"
	shrink   = "shrink"
	tidy     = "tidy"
	warn     = "warn"
)

// String is the action as it is printed and logged.
func (a Action) String() string {
	return fmt.Sprintf("%s %s: %s", a.Verb, a.Describe().Object, a.Reason)
}

// Describe returns the action for a plan.
func (a Action) Describe() reconcile.Step {
	object := "trash"
	if a.Entry.Name != "" {
		object = "trash entry " + a.Entry.ID()
	}
	return reconcile.Step{Object: object, Verb: a.Verb, Reason: a.Reason, Destroys: a.Verb == empty || a.Verb == shrink}
}

// Plan is pure.
func (a *Agent) Plan(d Desired, o Observed) []Action {
	plan := o.Usage.plan()
	if d.Stale {
		plan = append(plan, Action{tidy, trash.Entry{Guest: layout.Guest{VMID: d.VMID}}, fmt.Sprintf("nothing of guest %d is left to restore", d.VMID)})
	}
	for _, e := range d.Entries {
		expiry, expires := e.Expires(d.Days)
		switch {
		case e.Obsolete:
			if e.Node == a.Node { // no other node can reach it
				plan = append(plan, Action{empty, e, "it is the copy of a destroyed guest"})
			}
		case !isUnsettled(e):
			if expires && !o.Now.Before(expiry) {
				plan = append(plan, Action{empty, e, fmt.Sprintf("it is older than trash-days (%d)", cmp.Or(d.Days, e.Days))})
			}
		case o.Now.Before(settlesAt(e)):
		case d.IsBack[e.Name]:
			plan = append(plan, Action{withdraw, e, "the guest exists"})
		case d.Exists || !d.Runs && !d.Awaits[e.Name]:
			plan = append(plan, Action{store, e, "the guest was deleted"})
		}
	}
	return plan
}

// settlesAt leaves a second beyond the grace period, as entries have whole seconds.
func settlesAt(e trash.Entry) time.Time { return e.Time.Add(trash.Grace + time.Second) }

// Apply carries out one action.
func (a *Agent) Apply(ctx context.Context, _ string, action Action) error {
	bin, e := trash.Dir(ctx, a.Tree), action.Entry
	switch action.Verb {
	case store:
		return a.storeUnlessRenumbered(bin, e)
	case withdraw:
		return bin.Withdraw(e)
	case tidy:
		return bin.Tidy(e.VMID)
	case shrink:
		return bin.Shrink(e)
	case warn:
		a.warn(ctx, action.Reason)
		return nil
	}
	return task.Ask(ctx, a.Tree, a.Node, emptyRequest(e, user.Root))
}

// storeUnlessRenumbered stores an entry, unless the guest's file was copied to another VMID shortly before its removal.
func (a *Agent) storeUnlessRenumbered(bin trash.Bin, e trash.Entry) error {
	if e.Reason != trash.Removed || e.State != trash.InPlace {
		return bin.Store(e)
	}
	guests, err := bin.View.Guests()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(guests, func(g layout.Guest) bool { return g.VMID == e.VMID }) {
		return bin.Store(e)
	}
	recent := slices.DeleteFunc(slices.Clone(guests), func(g layout.Guest) bool {
		info, err := a.Tree.Stat(g.Path())
		return err != nil || e.Time.Sub(info.ModTime()) > trash.RenumberWindow
	})
	if followed, err := bin.FollowEarlierCopy(e, recent); followed {
		return err
	}
	return bin.Store(e)
}

// copyPoll is how often a node looks for the entry of its copy; see Desired.AwaitsCopy.
const copyPoll = 2 * time.Second

// Report asks for the next run when an entry is due, and publishes the usage.
func (a *Agent) Report(key string, d Desired, o Observed, _ error) (r reconcile.Report) {
	if key == usageKey {
		return o.Usage.report()
	}
	if d.AwaitsCopy {
		r.Again = copyPoll
	}
	for _, e := range d.Entries {
		due, isDue := e.Expires(d.Days)
		if isUnsettled(e) {
			due, isDue = settlesAt(e), true
		}
		if wait := due.Sub(o.Now); isDue && wait > 0 && (r.Again == 0 || wait < r.Again) {
			r.Again = min(wait, time.Hour) // the clock may be set meanwhile
		}
	}
	return r
}
