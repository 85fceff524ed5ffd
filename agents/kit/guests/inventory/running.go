package inventory

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Run is a guest that runs on a node, which need not be the node of its configuration.
type Run struct {
	layout.Guest
	Volumes []Mention // that it has open, or may have
	Unknown bool      // neither a configuration nor a record tells its volumes

	// Unconfirmed means that its holder record says that it runs, and its status that it is stopped.
	// It is starting, or its record is about to be released.
	Unconfirmed bool
}

// Runs returns where a guest runs, as seen from the local node, and with which volumes.
func (x *Index) Runs(vmid uint32, local string) (runs []Run, err error) {
	nodes := []string{local}
	members, err := view.Of(x.tree).Members()
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(members.Nodes)) {
		if members.Nodes[name].Online && name != local {
			nodes = append(nodes, name)
		}
	}
	for _, node := range nodes {
		for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
			g := layout.Guest{VMID: vmid, Node: node, Kind: kind}
			if status := reconcile.Read(x.tree, g.Path()); !slices.Contains([]string{"", "stopped", "crashed"}, status.Value("guest")) {
				run, err := x.run(g, status)
				if err != nil {
					return nil, err
				}
				runs = append(runs, run)
			}
		}
	}
	return x.withHolder(vmid, runs)
}

// withHolder adds what a guest's holder record says, which counts even while its node is silent. A start
// writes the record before it opens any volume, and the status only afterwards.
func (x *Index) withHolder(vmid uint32, runs []Run) ([]Run, error) {
	r, err := holding.Read(view.Of(x.tree), vmid)
	if err != nil || !r.Runs() || r.RunsAs != 0 {
		return runs, err
	}
	holder := layout.Guest{VMID: vmid, Node: r.Node, Kind: r.Kind}
	if slices.ContainsFunc(runs, func(run Run) bool { return run.Guest == holder }) {
		return runs, nil
	}
	run := Run{Guest: holder, Unconfirmed: reconcile.Read(x.tree, holder.Path()).Value("guest") == "stopped"}
	for _, volume := range r.Volumes {
		m := Mention{Volume: volume}
		if g := x.Find(vmid); g != nil {
			m.Shares = slices.ContainsFunc(g.Mentions, func(named Mention) bool { return named.Volume == volume && named.Shares })
		}
		run.Volumes = append(run.Volumes, m)
	}
	return append(runs, run), nil
}

// NodeOf returns the node that has a guest's local volumes: that of its file, unless another one holds it.
func (x *Index) NodeOf(g *Guest) (string, error) {
	r, err := holding.Read(view.Of(x.tree), g.VMID)
	return cmp.Or(r.Node, g.Node), err
}

// run finds the volumes of a running guest: its drives, but for those that the status lists as
// pending with another value. Where the status does not describe the present file, all that the
// guest has had count.
func (x *Index) run(g layout.Guest, status reconcile.Document) (Run, error) {
	run := Run{Guest: g}
	for _, line := range status.Values("current") {
		key, value, _ := strings.Cut(line, ": ")
		if v, err := guest.ParseVolume(g.Kind, key, value); err == nil {
			if m, ok := MentionOf(v); ok {
				run.Volumes = append(run.Volumes, m)
			}
		}
	}
	waits := func(key string) bool {
		return slices.ContainsFunc(status.Pending, func(p reconcile.Pending) bool { return p.Key == key })
	}
	configured := x.Find(g.VMID)
	if configured != nil {
		for _, m := range configured.Mentions {
			if m.Attached && !waits(m.Key) {
				run.Volumes = append(run.Volumes, m)
			}
		}
	}
	if text, err := x.tree.ReadFile(g.Path()); err == nil && status.IsOf(text) && !waits("power") {
		return run, nil
	}
	r, err := Load(x.tree, g.VMID)
	for volume, v := range r.Volumes {
		listed := slices.ContainsFunc(run.Volumes, func(m Mention) bool { return m.Volume == volume })
		if v.Current && !listed && (configured == nil || !v.Borrowed) {
			run.Volumes = append(run.Volumes, Mention{Volume: volume})
		}
	}
	run.Unknown = configured == nil && len(r.Volumes) == 0
	return run, err
}
