package placement

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"etcpve/agents/guest/guestkit"
	guestview "etcpve/agents/guest/view"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/pcilayout"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/property"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Needs are what a guest needs of a node.
type Needs struct {
	CPUs     int   // 0 for a container, whose cores are only a limit
	Memory   int64 // bytes
	Storages []Storage
	Bridges  []string
	Mappings []Mapping
	Devices  []string // the keys that name a device or path of the node without a mapping
	CDImages []string // on local storages

	LocalPaths []string // the keys of disks and mount points that forbid a recovery, because they name a path of the node

	SnapshotCDs []string // the same in snapshots, each with the snapshot's name; a migration takes those along too

	UnfitNodes []string // those that would change its PCI layout
	LocalDisks bool     // it cannot start without data on a local storage
	Copies     []string // the nodes that replication has given that data, of whatever age

	OlderNodes []string // the online nodes that cannot read the uid of a VM; they only warn of a container's

	Excluded map[string]string // why HA's rules keep it from a node; set by the caller
}

// A Storage is one on which a guest has a volume.
type Storage struct {
	ID         string
	Nodes      []string // none for all
	IsLocal    bool
	IsDisabled bool // or not defined
}

// StorageOf describes a storage of storage.cfg.
func StorageOf(c *storage.Config) Storage {
	return Storage{ID: c.ID, Nodes: schema.SplitList(c.Value("nodes")), IsLocal: !c.Shared(), IsDisabled: !c.Enabled()}
}

func (s Storage) isOn(node string) bool {
	return !s.IsDisabled && (len(s.Nodes) == 0 || slices.Contains(s.Nodes, node))
}

// A Mapping stands for a device or a directory on each of some nodes.
type Mapping struct {
	ID    string
	Nodes []string
}

// ReadNeeds returns the needs of a guest as it is configured.
func ReadNeeds(tree *view.View, g layout.Guest) (n Needs, err error) {
	c, _, err := tree.Guest(g)
	if err != nil {
		return n, err
	}
	n.Memory = int64(guest.Memory(g.Kind, c.Main)) << 20
	for _, nic := range guest.Nets(g.Kind, c.Main) {
		if nic.Bridge != "" {
			n.Bridges = append(n.Bridges, nic.Bridge)
		}
	}
	if g.Kind == layout.LXC {
		n.Devices = guestkit.LocalMounts(c.Main)
	} else {
		n.CPUs = guestview.Guest{Config: c}.CPUs()
		n.UnfitNodes, _ = pcilayout.UnfitNodes(tree, c) // what is not known does not count against a node
		err = n.readDevices(tree, c.Main)
	}
	if g.Kind == layout.QEMU && c.Main.Identity().UID != "" {
		if m, failure := tree.Members(); failure == nil { // what is not known does not count against a node
			n.OlderNodes = m.Older(members.ProtocolPVE93)
		}
	}
	n.readLocalPaths(tree, g, c.Main)
	err = errors.Join(err, n.readVolumes(tree, c))
	return n, err
}

func (n *Needs) readLocalPaths(tree *view.View, g layout.Guest, s *guest.Section) {
	paths := holding.LocalPaths(g.Kind, s)
	if len(paths) == 0 {
		return
	}
	list, err := tree.Inherited()
	for _, v := range paths {
		if err != nil || !list.Has(inherited.HALocalPath, inherited.OfGuest(g.VMID, v.Key)) {
			n.LocalPaths = append(n.LocalPaths, v.Key)
		}
	}
}

func parseStorages(text string) map[string]Storage {
	configs, _ := storage.ParseConfigs(text) // the storage agent reports the warnings
	all := map[string]Storage{}
	for _, c := range configs {
		all[c.ID] = StorageOf(c)
	}
	return all
}

func (n *Needs) readVolumes(tree *view.View, c *guest.Config) error {
	storages, e1 := view.Parsed(tree, storage.File, parseStorages)
	file, e2 := tree.Storages()
	if err := cmp.Or(e1, e2); err != nil {
		return err
	}
	for _, v := range guest.Volumes(c.Kind, c.Main) {
		id, _, isOnStorage := v.Storage()
		s, isDefined := storages[id]
		if !isDefined {
			s = Storage{ID: id, IsDisabled: true}
		}
		if isOnStorage && !slices.ContainsFunc(n.Storages, func(s Storage) bool { return s.ID == id }) {
			n.Storages = append(n.Storages, s)
		}
		switch {
		case !holding.IsLocal(v.Volume, file), v.IsCloudInit(), schema.IsTrue(v.Options["shared"], false):
		case v.IsCDROM():
			n.CDImages = append(n.CDImages, v.Volume)
		default:
			n.LocalDisks = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Snapshots)) {
		for _, v := range guest.Volumes(c.Kind, c.Snapshots[name]) {
			isLocalImage := v.IsCDROM() && !v.IsCloudInit() && holding.IsLocal(v.Volume, file)
			if isLocalImage && !schema.IsTrue(v.Options["shared"], false) {
				n.SnapshotCDs = append(n.SnapshotCDs, v.Volume+" of the snapshot '"+name+"'")
			}
		}
	}
	if !n.LocalDisks {
		return nil
	}
	r, err := replica.Read(tree, c.VMID)
	if n.Copies = slices.Sorted(maps.Keys(r.Copies)); r.Node != "" {
		n.Copies = append(n.Copies, r.Node)
	}
	if errors.Is(err, fs.ErrPermission) { // only root knows of copies
		return nil
	}
	return err
}

// mappedSeries are the keys of a VM that can name a mapping.
var mappedSeries = []struct{ series, option, kind string }{{"hostpci", "mapping", "pci"}, {"usb", "mapping", "usb"}, {"virtiofs", "dirid", "directory"}}

func (n *Needs) readDevices(tree *view.View, s *guest.Section) error {
	for _, m := range mappedSeries {
		for _, key := range s.Series(m.series) {
			options, _ := s.Values(layout.QEMU, key) // the start reports an invalid line
			if id := options[m.option]; id != "" {
				mapping, err := readMapping(tree, m.kind, id)
				if err != nil {
					return err
				}
				n.Mappings = append(n.Mappings, mapping)
			} else if m.series == "hostpci" { // a VM starts without its USB device
				n.Devices = append(n.Devices, key)
			}
		}
	}
	return nil
}

func readMapping(tree *view.View, kind, id string) (Mapping, error) {
	text, err := tree.Text("mapping/" + kind + ".cfg")
	s, _ := section.ParseDocument(text, kind).Section(id) // a missing one has no nodes
	m := Mapping{ID: id}
	for _, e := range s.Entries {
		parts, _ := property.Split(e.Value) // nor has an invalid line
		for _, p := range parts {
			if e.Key == "map" && p.Key == "node" {
				m.Nodes = append(m.Nodes, p.Value)
			}
		}
	}
	return m, err
}
