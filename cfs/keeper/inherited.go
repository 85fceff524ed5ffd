package keeper

import (
	"fmt"
	"slices"

	"etcpve/cfs/command"
	"etcpve/cfs/format"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/unsafedefault"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// unrecordedDefaults returns the kinds that can be recorded now, and whether others wait for the upgrade of a node.
func (k *Keeper) unrecordedDefaults() (due []inherited.Kind, waiting bool) {
	recorded := inherited.RecordedKinds(k.read(inherited.RecordedFile))
	for _, d := range unsafedefault.Table {
		switch {
		case d.Always || slices.Contains(recorded, d.Kind):
		case d.IsKnownToAllNodes || k.IsUpgraded():
			due = append(due, d.Kind)
		default:
			waiting = true
		}
	}
	return due, waiting
}

func among(kinds []inherited.Kind) func(*unsafedefault.Default) bool {
	return func(d *unsafedefault.Default) bool { return slices.Contains(kinds, d.Kind) }
}

// recordDefaults lists the objects that rely on some old defaults. Objects that are added later get the safe ones.
func (k *Keeper) recordDefaults(kinds []inherited.Kind) error {
	entries, err := unsafedefault.Inherited(view.New(k.Tree.FS()), among(kinds))
	if err != nil {
		return err
	}
	if err := k.edit(inherited.File, func(old string) (string, error) { return inherited.With(old, entries...), nil }); err != nil {
		return err
	}
	err = k.edit(inherited.RecordedFile, func(old string) (string, error) { return inherited.WithRecorded(old, kinds), nil })
	if err == nil && len(entries) > 0 {
		k.Report(fmt.Sprintf("%d objects keep an unsafe default from before the upgrade or takeover; 'etcpve inherited' lists them", len(entries)))
	}
	return err
}

// hasAgents reports whether agents have used the tree. Another tree is recorded only once it has an
// object that relies on a default, so that pmxcfs alone writes no files of its own.
func (k *Keeper) hasAgents() bool {
	_, exists := k.Tree.Lookup(holding.Dir)
	return exists
}

func reliesOn(v *view.View, kinds []inherited.Kind) bool {
	found, err := unsafedefault.Find(v, among(kinds))
	return err != nil || len(found) > 0
}

// sweepDefaults records the defaults that are due, and reports whether there is more to do later.
func (k *Keeper) sweepDefaults() (waiting bool) {
	due, waiting := k.unrecordedDefaults()
	if due == nil || !k.hasAgents() && !reliesOn(view.New(k.Tree.FS()), due) {
		return waiting
	}
	return k.recordDefaults(due) != nil || waiting // the node may have no quorum yet
}

// recordDefaultsBefore records the defaults that are due before a command can add an object. If that
// fails, the object counts as inherited and is listed; a full tree must still accept a shorter file.
func (k *Keeper) recordDefaultsBefore(c *command.Command) {
	path, content, isSave := k.savedConfiguration(c)
	startsAgents := c.Op == command.Mkdir && c.Path == holding.Dir
	if !isSave && !startsAgents {
		return
	}
	due, _ := k.unrecordedDefaults()
	if due == nil {
		return
	}
	after := view.New(k.Tree.FS()).With(map[string][]byte{path: content}).OnlyGuest(ownerOf(path))
	if !startsAgents && !k.hasAgents() && !reliesOn(after, due) {
		return
	}
	if err := k.recordDefaults(due); err != nil {
		k.Log.Warn("cannot record the objects that keep an old default", "err", err)
	}
}

// savedConfiguration returns the configuration file to which a command gives new content.
func (k *Keeper) savedConfiguration(c *command.Command) (path string, content []byte, ok bool) {
	switch {
	case c.Op == command.Write && c.Time != tree.Claimed:
		path, content = c.Path, c.Data
	case c.Op == command.Rename:
		e, _ := k.Tree.Lookup(c.Path)
		path, content = c.To, e.Data
	}
	_, hasFormat := format.FileOf(path)
	hasFormat = hasFormat || path == sdn.RunningFile // only programs write it
	_, isPower := layout.PowerOf(path)
	return path, content, hasFormat && !isPower && !tasks.IsRequest(path) && path != inherited.File
}

// ownerOf returns the guest whose configuration or firewall a file is, or 0.
func ownerOf(path string) uint32 {
	if g, ok := layout.GuestOf(path); ok {
		return g.VMID
	}
	vmid, _ := layout.FirewallOf(path)
	return vmid
}

// A reliance is what a file had of inherited objects before it was saved.
type reliance struct {
	owner   uint32
	kinds   []inherited.Kind
	entries []inherited.Entry
}

// relyingOnDefaults returns the inherited objects of the file that a command saves. A file that is
// removed keeps its entries, because editors, git and rsync remove a file before they write it.
func (k *Keeper) relyingOnDefaults(c *command.Command) (r reliance) {
	path, _, isSave := k.savedConfiguration(c)
	if !isSave {
		return r
	}
	r.owner = ownerOf(path)
	listed, _ := inherited.Parse(k.read(inherited.File)) // a list of a newer format stays as it is
	for _, e := range listed {
		if vmid, _ := e.Guest(); vmid == r.owner {
			r.kinds = append(r.kinds, e.Kind)
		}
	}
	found, _ := unsafedefault.Find(view.New(k.Tree.FS()).OnlyGuest(r.owner), among(r.kinds)) // what is not found stays listed
	for _, f := range found {
		if f.File == path {
			r.entries = append(r.entries, f.Entry())
		}
	}
	return r
}

// dropSettled removes the entries of objects that a save has removed or given a value, so that a later
// object of the same name gets the safe default.
func (k *Keeper) dropSettled(r reliance) {
	if r.entries == nil {
		return
	}
	found, err := unsafedefault.Find(view.New(k.Tree.FS()).OnlyGuest(r.owner), among(r.kinds))
	if err == nil {
		err = k.edit(inherited.File, func(old string) (string, error) {
			return inherited.Without(old, func(e inherited.Entry) bool {
				return slices.Contains(r.entries, e) && !slices.ContainsFunc(found, func(f unsafedefault.Finding) bool { return f.Entry() == e })
			}), nil
		})
	}
	if err != nil {
		k.Log.Warn("cannot update the list of objects that keep an old default", "err", err)
	}
}
