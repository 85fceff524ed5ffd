package holder

import (
	"fmt"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Standing is what a guest's record means for one node.
type Standing struct {
	Record holding.Record

	// File is where the node reads the guest's configuration: in its own directory, or in that
	// of another node to which the file was moved while this node holds the guest.
	File      layout.Guest
	Displaced bool // File is in another node's directory
	Elsewhere bool // another node holds the guest, or it runs under another VMID

	Why string // what a guest that is held elsewhere waits for
}

// StandingOf returns the standing of a guest on the node g.Node.
func StandingOf(v *view.View, g layout.Guest) (s Standing, err error) {
	s.File = g
	if s.Record, err = holding.Read(v, g.VMID); err != nil {
		return s, err
	}
	s.Elsewhere = s.Record.IsElsewhere(g.Node)
	if !s.Record.IsHeldBy(g.Node) || s.Record.Kind != g.Kind {
		return s, nil
	}
	if home, err := v.Exists(g.Path()); home || err != nil {
		return s, err
	}
	at, found, err := v.Locate(g.VMID)
	if found && at.Kind == g.Kind {
		s.File, s.Displaced = at, at != g
	}
	return s, err
}

// Describe says where a guest is held, for the status and the errors of the node that has its file.
func Describe(r holding.Record, vmid uint32) string {
	switch {
	case r.RunsAs != 0:
		return fmt.Sprintf("guest %d still runs on node %s: stop it, or rename its file back to %[1]d.conf", r.RunsAs, r.Node)
	case r.Runs():
		return fmt.Sprintf("guest %d still runs on node %s", vmid, r.Node)
	}
	return fmt.Sprintf("the local volumes of guest %d are still on node %s", vmid, r.Node)
}

// OfflineAdvice continues an error that ends with the name of a guest's node. It is "" unless that node is offline.
func OfflineAdvice(v *view.View, node string) string {
	members, err := v.Members()
	if err != nil || !members.Cluster || members.Nodes[node].Online {
		return ""
	}
	return fmt.Sprintf(", which is offline; if it is switched off, 'pvenode recover %s' brings its guests back", node)
}

// Hibernated says what to do about a hibernated guest whose file was moved away from its local volumes.
const Hibernated = "a hibernated guest cannot be migrated; move its file back and start it there"

// WhyElsewhere is Describe with what happens next. lock is that of the guest's configuration.
func WhyElsewhere(v *view.View, r holding.Record, vmid uint32, lock string) string {
	where := Describe(r, vmid)
	switch members, err := v.Members(); {
	case err != nil:
		return where
	case members.Cluster && !members.Nodes[r.Node].Online:
		return fmt.Sprintf("%s, which is offline; if that node is switched off, 'rm /etc/pve/%s' releases the guest", where, holding.Path(vmid))
	case r.RunsAs != 0:
		return where
	case lock == "migrate":
		return where + ": it is being migrated"
	case lock == "suspended":
		return where + ": " + Hibernated
	case lock != "":
		return where + ": the migration waits, because the guest is locked (" + lock + ")"
	case r.Problem != "":
		return where + ": migration failed: " + r.Problem
	}
	return where + ": it is about to be migrated"
}

// IsDeparting reports whether the guest is to start next on the node that has its file, not on its holder.
func (s Standing) IsDeparting() bool { return s.Displaced && s.Record.State != holding.Restart }

// Report adds the standing to the report of a guest. A stray, which runs although its file was
// moved or removed, is published under its old path.
func (s Standing) Report(r *reconcile.Report, alive bool) {
	warn := func(text string) { r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: text}) }
	switch {
	case s.IsDeparting() && !alive:
		r.Content = nil
	case s.Displaced && s.Record.Problem != "":
		warn("its configuration was moved to " + s.File.Path() + ", but the migration failed: " + s.Record.Problem)
	case s.Displaced:
		warn("its configuration was moved to " + s.File.Path())
	case r.Content == nil && alive && s.Elsewhere && s.Record.RunsAs == 0:
		r.Content = []byte{}
		warn("node " + s.Record.Node + " holds the guest: a process on this node is expected only during a migration")
	case r.Content == nil && alive:
		r.Content = []byte{}
		warn("it runs without a configuration: restore the configuration file, or stop the guest")
	}
}

// Watch makes the records of a node's guests keys of its agent. concerns reports whether a guest
// is configured or runs on the node.
func Watch(tree pvefs.Tree, node string, concerns func(vmid uint32) bool) reconcile.Watch {
	return reconcile.Watch{Dir: holding.Dir, Unlisted: true, Key: func(name string) (string, bool) {
		vmid, ok := layout.ParseVMID(name)
		if !ok || concerns(vmid) {
			return name, ok
		}
		text, _ := tree.ReadFile(holding.Path(vmid)) // a record that is gone names no node
		return name, holding.Parse(text).Node == node
	}}
}
