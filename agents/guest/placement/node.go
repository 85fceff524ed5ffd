package placement

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// The lines with which a node's agents tell the other nodes whether guests can come.
const (
	shutdownKey    = "shutdown"
	bridgeKey      = "bridge"
	bridgeCountKey = "bridges" // shows that the list is there, and complete
)

// A listing has such lines for the files of one content type. Each key is followed by a storage.
type listing struct{ content, key, countKey string }

var (
	snippetListing = listing{storage.Snippets, "snippet ", "snippets "}
	imageListing   = listing{storage.ISO, "cd-image ", "cd-images "}
)

// Limits of the list of a storage's files. Beyond them, they are unknown.
const (
	listingTimeout = time.Second
	maxListedFiles = 300
)

// Offer returns those lines. They belong at the end of the status of the process "agents".
func Offer(ctx context.Context, catalog storage.Catalog, isShuttingDown bool) (lines []reconcile.Line) {
	if isShuttingDown {
		lines = append(lines, reconcile.Line{Key: shutdownKey, Value: "begun"})
	}
	return slices.Concat(lines, offerBridges(), snippetListing.offer(ctx, catalog), imageListing.offer(ctx, catalog))
}

func offerBridges() []reconcile.Line {
	links, err := netlink.LinkList()
	if err != nil { // the bridges are then unknown
		return nil
	}
	var bridges []reconcile.Line
	for _, l := range links {
		// With its datapath in user space, a bridge of Open vSwitch is a tap device.
		name, mayBeBridge := l.Attrs().Name, l.Type() == "bridge" || l.Type() == "openvswitch" || l.Type() == "tuntap"
		if mayBeBridge && !strings.HasPrefix(name, "fwbr") && !strings.HasPrefix(name, "tap") {
			bridges = append(bridges, reconcile.Line{Key: bridgeKey, Value: name})
		}
	}
	return append([]reconcile.Line{{Key: bridgeCountKey, Value: strconv.Itoa(len(bridges))}}, bridges...)
}

// offer lists the files of the node's local storages. It activates none.
func (l listing) offer(ctx context.Context, catalog storage.Catalog) (lines []reconcile.Line) {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	configs, _ := catalog.Configs() // without them, all files are unknown
	for _, c := range configs {
		dir, err := c.Subdir(l.content)
		if s := StorageOf(c); err != nil || !s.IsLocal || !s.isOn(catalog.Node) || c.Keeps(l.content) != nil {
			continue
		}
		entries, err := storage.Inspect(ctx, catalog, dir, func(context.Context) ([]os.DirEntry, error) { return os.ReadDir(dir) })
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if len(entries) > maxListedFiles {
			continue
		}
		lines = append(lines, reconcile.Line{Key: l.countKey + c.ID, Value: strconv.Itoa(len(entries))})
		for _, e := range entries {
			lines = append(lines, reconcile.Line{Key: l.key + c.ID, Value: e.Name()})
		}
	}
	return lines
}

// parse returns the volume IDs by storage. It leaves out a storage whose list did not fit into the status.
func (l listing) parse(lines []reconcile.Line) map[string][]string {
	listed, complete := map[string][]string{}, map[string][]string{}
	for _, line := range lines {
		if id, isFile := strings.CutPrefix(line.Key, l.key); isFile {
			listed[id] = append(listed[id], id+":"+l.content+"/"+line.Value)
		}
	}
	for _, line := range lines {
		if id, isCount := strings.CutPrefix(line.Key, l.countKey); isCount && line.Value == strconv.Itoa(len(listed[id])) {
			complete[id] = listed[id]
		}
	}
	return complete
}

// A Node is what a node has reported of itself. Figures that it has not reported are 0.
type Node struct {
	Unavailable  string // why it should get no guests now; "" if it may
	CPUs         int
	Memory, Free int64 // bytes; the cache of ZFS counts as free, because it shrinks on demand

	InactiveStorages []string
	Bridges          []string
	ListsBridges     bool // if not, it may have any

	Snippets, CDImages map[string][]string // the volume IDs on each local storage that it has listed
}

// ReadNode describes a node by its statuses and its newest sample.
func ReadNode(tree pvefs.Tree, name string, s sample.Node) Node {
	n := Node{CPUs: int(s.CPUs.Number()), Memory: int64(s.Memory.Number()), Free: int64(s.MemoryFree.Number() + s.ARC.Number())}
	n.InactiveStorages = InactiveStorages(reconcile.Read(tree, "nodes/"+name+"/"+storage.File))
	offer := reconcile.Read(tree, "nodes/"+name+"/process-agents")
	switch {
	case offer.Value("reason") != "": // pmxcfs adds one when the process has ended
		n.Unavailable = "has no agents running"
	case offer.Value(shutdownKey) != "":
		n.Unavailable = "is shutting down"
	}
	n.Bridges, n.Snippets, n.CDImages = offer.Values(bridgeKey), snippetListing.parse(offer.Lines()), imageListing.parse(offer.Lines())
	n.ListsBridges = offer.Value(bridgeCountKey) == strconv.Itoa(len(n.Bridges))
	return n
}

// HasBridge reports whether this node has a bridge, or another one has reported it.
func HasBridge(tree pvefs.Tree, name string) (bool, error) {
	if slices.Contains(offerBridges(), reconcile.Line{Key: bridgeKey, Value: name}) { // its status may not show a new one yet
		return true, nil
	}
	nodes, err := view.Of(tree).List("nodes")
	hasIt := func(node string) bool { return slices.Contains(ReadNode(tree, node, sample.Node{}).Bridges, name) }
	return slices.ContainsFunc(nodes, hasIt), err
}

// Drains returns "draining" or "drained" for each of some nodes whose agent reports that it sends its guests away.
func Drains(tree pvefs.Tree, nodes []string) (map[string]string, error) {
	requests, err := view.Of(tree).Text(maintenance.File)
	if requests == "" {
		return nil, err
	}
	drains := map[string]string{}
	for _, node := range nodes {
		if state := reconcile.Read(tree, "nodes/"+node+"/"+maintenance.File).Value("drain"); state == "draining" || state == "drained" {
			drains[node] = state
		}
	}
	return drains, nil
}

// InactiveStorages returns the storages that a node's status of storage.cfg calls inactive.
func InactiveStorages(status reconcile.Document) (ids []string) {
	for _, line := range status.Lines() {
		if id, isStorage := strings.CutPrefix(line.Key, "storage "); isStorage && line.Value == "inactive" {
			ids = append(ids, id)
		}
	}
	return ids
}
