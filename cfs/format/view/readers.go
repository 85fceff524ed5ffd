package view

import (
	"cmp"
	"slices"

	"etcpve/cfs/format"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
)

var guestKinds = []layout.Kind{layout.QEMU, layout.LXC}

// Locate returns the node and kind of the guest with a VMID. Its cost depends on
// the number of nodes, not of guests.
func (v *View) Locate(vmid uint32) (g layout.Guest, found bool, err error) {
	nodes, err := v.List("nodes")
	if err != nil {
		return g, false, err
	}
	nodes = slices.DeleteFunc(nodes, func(name string) bool { return !layout.IsNodeName(name) })
	// The second pass finds a guest that moved to an earlier node during the first.
	for _, node := range slices.Concat(nodes, nodes) {
		for _, kind := range guestKinds {
			g = layout.Guest{VMID: vmid, Node: node, Kind: kind}
			if found, err = v.Exists(g.Path()); found || err != nil {
				return g, found, err
			}
		}
	}
	return layout.Guest{}, false, nil
}

// OnlyGuest returns the same tree, in which Guests leaves out all other guests. With 0, it leaves out all.
func (v *View) OnlyGuest(vmid uint32) *View {
	narrowed := *v
	narrowed.only = &vmid
	return &narrowed
}

// Lists reports whether OnlyGuest has not left out a VMID.
func (v *View) Lists(vmid uint32) bool { return v.only == nil || *v.only == vmid }

// Guests returns all guests in the order of their VMIDs.
func (v *View) Guests() (all []layout.Guest, err error) {
	if v.only != nil {
		g, found, err := v.Locate(*v.only)
		if found {
			all = append(all, g)
		}
		return all, err
	}
	nodes, err := v.List("nodes")
	if err != nil {
		return nil, err
	}
	// The mount lists all guests at one moment, so none is missed while it moves.
	listed, listErr := v.GuestList()
	useList := listErr == nil && len(v.overlay) == 0
	for _, node := range nodes {
		for _, kind := range guestKinds {
			dir := "nodes/" + node + "/" + kind.Dir()
			if useList {
				v.reads.addDir(dir)
				continue
			}
			names, err := v.List(dir)
			if err != nil {
				return nil, err
			}
			for _, name := range names {
				if g, ok := layout.GuestOf(dir + "/" + name); ok {
					all = append(all, g)
				}
			}
		}
	}
	if useList {
		return listed.Guests(), nil
	}
	slices.SortStableFunc(all, func(a, b layout.Guest) int { return cmp.Compare(a.VMID, b.VMID) })
	return all, nil
}

type parsedList struct {
	list vmlist.List
	err  error
}

// GuestList returns .vmlist, which the caller must not change. Only the mount has this file, and it
// does not show what With has replaced.
func (v *View) GuestList() (vmlist.List, error) {
	p, err := ParsedFile(&View{files: v.files, parsed: v.parsed}, vmlist.File, func(text string) (p parsedList) {
		p.list, p.err = vmlist.Parse(text)
		return p
	})
	return p.list, cmp.Or(err, p.err)
}

// GuestLabels returns .vmlabels, which the caller must not change. Only the mount has this file.
func (v *View) GuestLabels() (map[uint32]vmlist.Labels, error) {
	return ParsedFile(v, vmlist.LabelsFile, vmlist.ParseLabels)
}

type parsedGuest struct {
	config   *guest.Config
	problems []*guest.Problem
}

// Guest returns a guest's configuration with its profile applied, which the caller may change, and
// the problems of its file. The error for a missing file is fs.ErrNotExist.
func (v *View) Guest(g layout.Guest) (*guest.Config, []*guest.Problem, error) {
	p, err := ParsedFile(v, g.Path(), func(text string) (p parsedGuest) {
		p.config, p.problems = guest.Parse(g.Kind, g.VMID, text)
		return p
	})
	if err != nil {
		return nil, nil, err
	}
	c := p.config.Clone()
	if c.Main.Has(guest.Use) {
		err = v.ApplyProfile(g.Kind, c.Main)
	}
	return c, p.problems, err
}

// Power returns the desired run state of a guest, and "" if it has none.
func (v *View) Power(vmid uint32) (string, error) {
	text, err := v.Text(layout.PowerPath(vmid))
	return format.PowerState(text), err
}

// Storages returns storage.cfg as it is written, so without the built-in storage
// "local" unless the file has it. The caller must not change it.
func (v *View) Storages() (*section.Document, error) {
	return Parsed(v, "storage.cfg", func(text string) *section.Document { return section.ParseDocument(text, "") })
}

// Users returns user.cfg. The caller must not change it.
func (v *View) Users() (*user.Config, error) { return Parsed(v, user.File, user.Parse) }

// HA returns the guests under high availability. The caller must not change them.
func (v *View) HA() (resources.Services, error) { return Parsed(v, resources.File, resources.Parse) }

// Datacenter returns datacenter.cfg.
func (v *View) Datacenter() (datacenter.Config, error) {
	return Parsed(v, datacenter.File, datacenter.Parse)
}

// Inherited returns the objects that keep an unsafe default. In a copy of the tree, which no
// pmxcfs records, those are only the lines of inherited.File.
func (v *View) Inherited() (*inherited.List, error) {
	isMount, err := v.Exists(".members")
	if err != nil {
		return nil, err
	}
	if isMount {
		return inherited.Read(v)
	}
	return inherited.ReadComplete(v)
}

// Members returns the nodes of the cluster and which of them are online. Only the
// mount has this file; in other trees the error is fs.ErrNotExist.
func (v *View) Members() (members.Members, error) {
	content, err := v.Read(".members")
	if err != nil {
		return members.Members{}, err
	}
	return members.Parse(content)
}
