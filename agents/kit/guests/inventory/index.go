package inventory

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Guest is what one configuration names.
type Guest struct {
	layout.Guest
	Digest    string
	Mentions  []Mention
	Identity  map[string]string // MAC addresses and UUIDs by key
	Protected bool

	version uint64 // in .vmlist
}

// Describe returns what a configuration on a node names.
func Describe(node string, c *guest.Config) *Guest {
	return &Guest{
		Guest: layout.Guest{VMID: c.VMID, Node: node, Kind: c.Kind}, Digest: c.Digest,
		Mentions: Mentions(c), Identity: Identities(c), Protected: c.Main.Bool(c.Kind, "protection"),
	}
}

// SharesIdentity reports whether two guests have a MAC address or UUID in common, as copies do.
func (g *Guest) SharesIdentity(other *Guest) bool {
	for key, value := range g.Identity {
		if other.Identity[key] == value {
			return true
		}
	}
	return false
}

// An Index lists all guests of the cluster at one moment. Callers must not change it.
type Index struct {
	Guests []*Guest // in the order of their VMIDs
	// Deleted has the volumes of guests that have a record and no configuration. They may still run.
	Deleted map[uint32][]string

	tree    pvefs.Tree
	started int64 // of the daemon, which numbers the versions in list
	list    vmlist.List
	read    time.Time
}

// Find returns the guest with a VMID, or nil.
func (x *Index) Find(vmid uint32) *Guest {
	if i, ok := slices.BinarySearchFunc(x.Guests, vmid, func(g *Guest, vmid uint32) int { return cmp.Compare(g.VMID, vmid) }); ok {
		return x.Guests[i]
	}
	return nil
}

// indexes keeps the last index of the process, so that only changed configurations are read again.
var indexes struct {
	sync.Mutex
	last *Index
}

// recentAge is how old an index from Recent may be.
const recentAge = 2 * time.Second

// Recent is Current for reports: it returns the last index if that is young and already has this
// version of a configuration, so that a look at all guests does not list them all for each.
func Recent(tree pvefs.Tree, c *guest.Config) (*Index, error) {
	indexes.Lock()
	x := indexes.last
	indexes.Unlock()
	if x != nil && x.tree.Dir() == tree.Dir() && time.Since(x.read) < recentAge {
		if g := x.Find(c.VMID); g != nil && g.Digest == c.Digest {
			return x, nil
		}
	}
	return Current(tree)
}

// maxReads is how often the guests are listed because one has moved while they were read.
const maxReads = 20

// Current returns the index of a tree as it is now.
func Current(tree pvefs.Tree) (*Index, error) {
	indexes.Lock()
	defer indexes.Unlock()
	for range maxReads {
		x, err := readIndex(tree, indexes.last)
		if errors.Is(err, errMoved) {
			continue
		}
		if err == nil {
			indexes.last = x
		}
		return x, err
	}
	return nil, errMoved
}

var errMoved = errors.New("guest configurations kept moving while they were being read: try again")

func readIndex(tree pvefs.Tree, last *Index) (*Index, error) {
	x := &Index{tree: tree, started: daemonStart(tree), read: time.Now()}
	var err error
	if x.list, err = view.Of(tree).GuestList(); err != nil {
		return nil, err
	}
	if last == nil || last.tree.Dir() != tree.Dir() || last.started != x.started || x.started == 0 {
		last = &Index{}
	}
	if last.tree.Dir() != "" && slices.Equal(x.list, last.list) {
		x.Guests, x.Deleted = last.Guests, last.Deleted
		return x, nil
	}
	x.Guests = make([]*Guest, 0, len(x.list))
	earlier := last.Guests
	for _, g := range x.list {
		for len(earlier) > 1 && earlier[0].VMID < g.VMID {
			earlier = earlier[1:]
		}
		var known *Guest
		if len(earlier) > 0 {
			known = earlier[0]
		}
		if known == nil || known.Guest != g.Guest || known.version != g.Version {
			text, err := tree.ReadFile(g.Path())
			if errors.Is(err, fs.ErrNotExist) {
				return nil, errMoved
			} else if err != nil {
				return nil, err
			}
			c, _ := guest.Parse(g.Kind, g.VMID, string(text))
			known = Describe(g.Node, c)
			known.version = g.Version
		}
		x.Guests = append(x.Guests, known)
	}
	if last.tree.Dir() != "" && slices.EqualFunc(x.Guests, last.Guests, func(a, b *Guest) bool { return a.VMID == b.VMID }) {
		x.Deleted = last.Deleted
		return x, nil
	}
	return x, x.readDeleted()
}

func (x *Index) readDeleted() error {
	names, err := view.Of(x.tree).List(Dir)
	if errors.Is(err, fs.ErrPermission) { // only root reads records, and only root changes volumes
		return nil
	}
	x.Deleted = map[uint32][]string{}
	for _, name := range names {
		if vmid, ok := layout.ParseVMID(name); ok && x.Find(vmid) == nil {
			text, err := x.tree.ReadFile(Path(vmid))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s: %w", Path(vmid), err)
			}
			x.Deleted[vmid] = slices.Sorted(maps.Keys(Parse(text).Volumes))
		}
	}
	return err
}

// holders keeps the last list of the volumes that running guests have open.
var holders struct {
	sync.Mutex
	tree    pvefs.Tree
	read    time.Time
	volumes map[uint32]holding.Record
}

// Holders returns the holder records of all guests, as read at a time or later. It finds a guest that
// has a volume open which is neither named after it nor in its file, at one read for each running guest.
func Holders(tree pvefs.Tree, notBefore time.Time) (map[uint32]holding.Record, error) {
	holders.Lock()
	defer holders.Unlock()
	if holders.tree.Dir() != tree.Dir() || holders.read.Before(notBefore) {
		now := time.Now()
		all, err := holding.All(tree)
		if err != nil {
			return nil, err
		}
		holders.tree, holders.read, holders.volumes = tree, now, all
	}
	return holders.volumes, nil
}

// daemonStart returns when the daemon of a mount was started, and 0 while it restarts.
func daemonStart(tree pvefs.Tree) int64 {
	var version struct{ StartTime int64 }
	if text, err := tree.ReadFile(".version"); err != nil || json.Unmarshal(text, &version) != nil {
		return 0
	}
	return version.StartTime
}
