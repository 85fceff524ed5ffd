package conf

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Watch makes the VMIDs of the node's guests the keys of an agent.
func (f Files) Watch() reconcile.Watch {
	dir := "nodes/" + f.Node + "/" + f.Kind.Dir()
	return reconcile.Watch{Dir: dir, OwnsStatus: true, Key: func(name string) (string, bool) {
		g, ok := layout.GuestOf(dir + "/" + name)
		return fmt.Sprint(g.VMID), ok
	}}
}

// ReadIn returns the text of a guest's configuration in a view, nil if it has none on this node.
// The node that holds a guest reads its file wherever that was moved.
// It also looks up the files that define the storages, mappings and CPU models which the text
// names, so that an agent checks the guest again when one of them changes.
func (f Files) ReadIn(v *view.View, vmid uint32) ([]byte, holder.Standing, error) {
	s, err := holder.StandingOf(v, f.Guest(vmid))
	if err != nil {
		return nil, s, err
	}
	text, err := f.readWithReferences(v, s.File)
	if s.Elsewhere {
		c, _ := guest.Parse(f.Kind, vmid, string(text))
		s.Why = holder.WhyElsewhere(v, s.Record, vmid, c.Main.Get("lock"))
	}
	return text, s, err
}

// HolderWatch has the agent look at a guest when its holder record changes. recorded reports
// whether the node has started the guest.
func (f Files) HolderWatch(recorded func(vmid uint32) bool) reconcile.Watch {
	watch := holder.Watch(f.Tree, f.Node, func(vmid uint32) bool {
		home, _ := view.Of(f.Tree).Exists(f.Path(vmid))
		return home || recorded(vmid)
	})
	watch.KeepsBackoff = true // each start that fails claims and releases the guest
	return watch
}

func (f Files) readWithReferences(v *view.View, g layout.Guest) ([]byte, error) {
	text, err := v.Read(g.Path())
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	looked := map[string]bool{}
	references := format.Scan(g.Path(), string(text)).Refers
	if slices.ContainsFunc(references, func(r format.Reference) bool { return r.Key == guest.Use }) {
		c, _ := v.ParseGuest(g.Kind, g.VMID, string(text))
		references = append(references, format.Scan(g.Path(), c.Text()).Refers...)
	}
	for _, reference := range references {
		kind := reference.To.Kind
		if kind == format.Volume {
			kind = format.Storage
		}
		if path, ok := format.DefinedIn(kind); ok && kind != format.Node && !looked[path] {
			looked[path] = true
			_, _ = v.Exists(path) // whoever needs the content reports why it cannot be read
		}
	}
	return text, nil
}
