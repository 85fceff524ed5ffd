package placement

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	guestview "etcpve/agents/guest/view"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/pcilayout"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Needs are what a guest needs of a node.
type Needs struct {
	CPUs     int   // 0 for a container, whose cores are only a limit
	Memory   int64 // bytes
	Storages []Storage
	CDImages []string // on local storages

	Prerequisites
	NextStart      *Prerequisites // with the pending changes; nil if there are none
	RestartsToMove bool           // a migration shuts it down, and starts it on the target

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

// ReadNeeds returns the needs of a guest as it is configured.
func ReadNeeds(tree *view.View, g layout.Guest) (n Needs, err error) {
	c, _, err := tree.Guest(g)
	if err != nil {
		return n, err
	}
	n.Memory = int64(guest.Memory(g.Kind, c.Main)) << 20
	if n.Prerequisites, err = readPrerequisites(tree, g.Kind, c.Main); err != nil {
		return n, err
	}
	if c.Pending.Len() > 0 {
		next, err := readPrerequisites(tree, g.Kind, c.NextStart())
		if n.NextStart = &next; err != nil {
			return n, err
		}
	}
	if n.RestartsToMove = g.Kind == layout.LXC; g.Kind == layout.QEMU {
		n.CPUs = guestview.Guest{Config: c}.CPUs()
		n.UnfitNodes, _ = pcilayout.UnfitNodes(tree, c) // what is not known does not count against a node
	}
	if g.Kind == layout.QEMU && c.Main.Identity().UID != "" {
		if m, failure := tree.Members(); failure == nil { // what is not known does not count against a node
			n.OlderNodes = m.Older(members.ProtocolPVE93)
		}
	}
	n.readLocalPaths(tree, g, c.Main)
	err = n.readVolumes(tree, c)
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
	file, err := tree.Storages()
	if err != nil {
		return err
	}
	for _, v := range guest.Volumes(c.Kind, c.Main) {
		id, _, isOnStorage := v.Storage()
		s, err := readStorageOf(tree, v.Volume)
		if err != nil {
			return err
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
