// Package view reads a guest's configuration, pending changes and common metrics for display. It
// uses the cluster's files and the agents' status, and changes nothing.
package view

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	tree "etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Node is one whose guests of a kind are looked at.
type Node struct {
	Tree pvefs.Tree // the cluster file system
	Name string
	Kind layout.Kind
}

// A Guest is a configuration file as it was read.
type Guest struct {
	*guest.Config
	Path string // relative to the tree
	tree pvefs.Tree
}

// files are the configurations of the node's guests.
func (n Node) files() conf.Files {
	return conf.Files{Tree: n.Tree, Node: n.Name, Kind: n.Kind}
}

// Path is where the configuration of a guest is, relative to the tree.
func (n Node) Path(vmid uint32) string { return n.files().Path(vmid) }

// Load reads the configuration of a guest.
func (n Node) Load(vmid uint32) (Guest, error) {
	c, err := n.files().Load(context.Background(), vmid)
	return Guest{Config: c, Path: n.Path(vmid), tree: n.Tree}, err
}

// VMIDs lists the guests of the node in order.
func (n Node) VMIDs() (vmids []uint32, err error) {
	dir := "nodes/" + n.Name + "/" + n.Kind.Dir()
	entries, err := n.Tree.ReadDir(dir)
	for _, e := range entries {
		if g, ok := layout.GuestOf(dir + "/" + e.Name()); ok {
			vmids = append(vmids, g.VMID)
		}
	}
	slices.Sort(vmids)
	return vmids, err
}

// Title is what a guest is called.
func (g Guest) Title() string {
	if g.Kind == layout.LXC {
		return cmp.Or(g.Main.Get("hostname"), DefaultTitle(g.Kind, g.VMID))
	}
	return cmp.Or(g.Main.Get("name"), DefaultTitle(g.Kind, g.VMID))
}

// DefaultTitle is what a guest without a name is called.
func DefaultTitle(kind layout.Kind, vmid uint32) string {
	if kind == layout.LXC {
		return fmt.Sprintf("CT%d", vmid)
	}
	return fmt.Sprintf("VM %d", vmid)
}

// Memory is what the guest has at most, in MiB.
func (g Guest) Memory() int { return guest.Memory(g.Kind, g.Main) }

// CPUs is how many CPUs a guest has; 0 is all of the node's.
func (g Guest) CPUs() int {
	if g.Kind == layout.LXC {
		return g.Main.Int(g.Kind, "cores")
	}
	if n := g.Main.Int(g.Kind, "vcpus"); n > 0 {
		return n
	}
	return max(1, g.Main.Int(g.Kind, "sockets")) * max(1, g.Main.Int(g.Kind, "cores"))
}

// BootDisk is the size of the disk the guest boots from, in bytes; 0 if the
// configuration does not tell.
func (g Guest) BootDisk() int64 {
	boot, _ := g.Main.Values(g.Kind, "boot") // what cannot be read names no disk
	keys := append(schema.SplitList(boot["order"]), g.Main.Get("bootdisk"))
	volumes := guest.Volumes(g.Kind, g.Main)
	for _, volume := range volumes {
		keys = append(keys, volume.Key)
	}
	for _, key := range keys {
		i := slices.IndexFunc(volumes, func(v guest.Volume) bool { return v.Key == key })
		if i < 0 || volumes[i].IsCDROM() || volumes[i].IsCloudInit() {
			continue
		}
		volume := volumes[i]
		size, _ := schema.ParseSize(volume.Options["size"]) // 0 if it is not known
		recorded, err := g.recordedVolumes()
		if known := recorded[volume.Volume]; err == nil && known.Contradicts(size) {
			return known.Bytes
		}
		return size
	}
	return 0
}

// recordedVolumes are those of a guest's record, by their names.
type recordedVolumes map[string]inventory.Volume

// recordedVolumes returns the volumes in the guest's record.
func (g Guest) recordedVolumes() (recordedVolumes, error) {
	if g.tree == (pvefs.Tree{}) {
		return nil, nil
	}
	return tree.Parsed(tree.Of(g.tree), inventory.Path(g.VMID), func(text string) recordedVolumes { return inventory.Parse([]byte(text)).Volumes })
}
