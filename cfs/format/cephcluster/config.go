package cephcluster

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// The states of an OSD.
const (
	In      = "in"
	Out     = "out"
	Stopped = "stopped"
	Removed = "removed"
)

// The types of daemons.
const (
	Mon = "mon"
	Mgr = "mgr"
	MDS = "mds"
	// OSDDaemon is named by its number.
	OSDDaemon = "osd"
)

// DefaultOSDMemory is Ceph's memory target for an OSD, in bytes.
const DefaultOSDMemory = 4 << 30

// A Config is the content of the file. Its lists are in the order of the file.
type Config struct {
	Cluster *Cluster // nil without that section; then the agent manages nothing
	Nodes   []Node
	OSDs    []OSD
	Pools   []Pool
	FSs     []FS
}

// A Cluster holds the settings of the whole Ceph cluster.
type Cluster struct {
	Networks, ClusterNetworks []string
	Flags                     []string
	OSDMemory                 int64 // in bytes; 0 if it is not set
	Size, MinSize             int   // 0 if they are not set
	Cephx                     bool
	StorageKeyType            string // "" if it is not set
	FSID                      string
}

// A Daemon names one Ceph process.
type Daemon struct{ Type, ID string }

// String returns Ceph's name of the daemon, such as mon.n1 or osd.3.
func (d Daemon) String() string { return d.Type + "." + d.ID }

// A Node lists the daemons of a node other than its OSDs.
type Node struct {
	Name         string
	Services     []Daemon
	MonAddresses []string
	Location     []string // such as rack=a
	Maintenance  bool
}

// An OSD describes one OSD. Sizes are in bytes, and 0 if they are not set.
type OSD struct {
	Name, Node      string
	Disk, DB, WAL   string
	FileSize        int64
	DBSize, WALSize int64
	Class           string
	Encrypted       bool
	PerDevice       int // at least 1
	State           string
	HasState        bool // the section has the line
	UUID, Destroy   string
	Number          int // -1 if it is not set
	Wipe            []string
}

// Condemned reports whether the section consents to erasing its own OSD.
func (o OSD) Condemned() bool { return o.UUID != "" && o.Destroy == o.UUID }

// A Pool describes one Ceph pool.
type Pool struct {
	Name string
	// Settings has the keys of PoolSettings that the section sets, with their values as written.
	Settings                        map[string]string
	Application                     string
	CrushRule, Class, FailureDomain string
	Erasure                         Erasure // K is 0 for a replicated pool
	DataPool                        string
	Storage                         string // the ID of its storage, or ""
	Destroy                         int    // 0 if it is not set
}

// PoolSettings are the keys that are plain settings of a pool, in the order in which they
// must be applied: a new size resets min_size.
var PoolSettings = []string{"size", "min_size", "pg_autoscale_mode", "pg_num_min", "pg_num", "target_size", "target_size_ratio"}

// Erasure is the layout of an erasure-coded pool.
type Erasure struct {
	K, M    int
	Profile string
}

// An FS describes one CephFS.
type FS struct {
	Name         string
	PGs          int
	Storage      string // the ID of its storage, or ""
	Destroy      int    // 0 if it is not set
	DestroyPools bool
}

// Parse reads the file. It takes the values as they are; Check says whether they are valid.
func Parse(content string) *Config {
	c := &Config{}
	for _, s := range section.ParseDocument(content, "").Sections {
		v := values{s}
		switch s.Type {
		case TypeCluster:
			c.Cluster = v.cluster()
		case TypeNode:
			c.Nodes = append(c.Nodes, v.node())
		case TypeOSD:
			c.OSDs = append(c.OSDs, v.osd())
		case TypePool:
			c.Pools = append(c.Pools, v.pool())
		case TypeFS:
			c.FSs = append(c.FSs, FS{s.ID, v.number("pg_num", 32), v.storage(), v.number("destroy", 0), s.IsTrue("destroy-pools")})
		}
	}
	return c
}

// Node returns the section of a node.
func (c *Config) Node(name string) (Node, bool) {
	return find(c.Nodes, func(n Node) bool { return n.Name == name })
}

// HasDaemonsOn reports whether the file lists a service or an OSD for a node.
func (c *Config) HasDaemonsOn(node string) bool {
	n, _ := c.Node(node)
	return len(n.Services) > 0 || slices.ContainsFunc(c.OSDs, func(o OSD) bool { return o.Node == node })
}

// OSD returns the OSD section with a name.
func (c *Config) OSD(name string) (OSD, bool) {
	return find(c.OSDs, func(o OSD) bool { return o.Name == name })
}

// OSDWithUUID returns the section of the OSD that has a UUID.
func (c *Config) OSDWithUUID(uuid string) (OSD, bool) {
	return find(c.OSDs, func(o OSD) bool { return uuid != "" && o.UUID == uuid })
}

// Pool returns the section of a pool.
func (c *Config) Pool(name string) (Pool, bool) {
	return find(c.Pools, func(p Pool) bool { return p.Name == name })
}

// FS returns the section of a file system.
func (c *Config) FS(name string) (FS, bool) {
	return find(c.FSs, func(f FS) bool { return f.Name == name })
}

func find[T any](list []T, match func(T) bool) (found T, ok bool) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i], true
	}
	return found, false
}

// FormatServices returns the value of the key services for the daemons of a node.
func FormatServices(node string, daemons []Daemon) string {
	var words []string
	for _, d := range daemons {
		words = append(words, strings.TrimSuffix(d.String(), "."+node))
	}
	return cmp.Or(strings.Join(words, ","), "none")
}

// values reads the typed values of a section.
type values struct{ section.Section }

func (v values) text(key string) string {
	value, _ := v.Get(key)
	return value
}

func (v values) list(key string) []string { return schema.SplitList(v.text(key)) }

func (v values) number(key string, preset int) int {
	if n, err := strconv.Atoi(v.text(key)); err == nil {
		return n
	}
	return preset
}

func (v values) size(key string) int64 {
	bytes, _ := schema.ParseSize(v.text(key))
	return bytes
}

func (v values) storage() string {
	switch id := v.text("storage"); id {
	case "0":
		return ""
	case "1":
		return v.ID
	default:
		return id
	}
}

func (v values) cluster() *Cluster {
	return &Cluster{
		Networks: v.list("network"), ClusterNetworks: v.list("cluster-network"), Flags: v.list("flags"),
		OSDMemory: v.size("osd-memory"), Size: v.number("size", 0), MinSize: v.number("min_size", 0),
		Cephx: schema.IsTrue(v.text("cephx"), true), StorageKeyType: v.text("storage-key-type"), FSID: v.text("fsid"),
	}
}

func (v values) node() Node {
	n := Node{Name: v.ID, MonAddresses: v.list("mon-address"), Location: v.list("location"), Maintenance: v.IsTrue("maintenance")}
	for _, word := range v.list("services") {
		if word == "none" {
			continue
		}
		kind, id, named := strings.Cut(word, ".")
		if !named {
			id = v.ID
		}
		n.Services = append(n.Services, Daemon{kind, id})
	}
	return n
}

func (v values) osd() OSD {
	return OSD{
		Name: v.ID, Node: v.text("node"), Disk: v.text("disk"), DB: v.text("db"), WAL: v.text("wal"),
		FileSize: v.size("file"), DBSize: v.size("db-size"), WALSize: v.size("wal-size"),
		Class: v.text("class"), Encrypted: v.IsTrue("encrypted"), PerDevice: max(1, v.number("osds-per-device", 1)),
		State: cmp.Or(v.text("state"), In), HasState: v.text("state") != "", UUID: v.text("uuid"), Destroy: v.text("destroy"),
		Number: v.number("number", -1), Wipe: v.list("wipe"),
	}
}

func (v values) pool() Pool {
	p := Pool{
		Name: v.ID, Settings: map[string]string{}, Application: v.text("application"),
		CrushRule: v.text("crush_rule"), Class: v.text("class"), FailureDomain: v.text("failure-domain"),
		DataPool: v.text("data-pool"), Storage: v.storage(), Destroy: v.number("destroy", 0),
	}
	for _, key := range PoolSettings {
		if value, ok := v.Get(key); ok {
			p.Settings[key] = value
		}
	}
	if layout, err := erasureKeys.Parse(v.text("erasure-coding")); err == nil {
		p.Erasure.K, _ = strconv.Atoi(layout["k"])
		p.Erasure.M, _ = strconv.Atoi(layout["m"])
		p.Erasure.Profile = layout["profile"]
	}
	return p
}

// Replication returns how many replicas or chunks a new pool has, and how many it needs to accept I/O.
func (c *Config) Replication(p Pool) (size, minSize int) {
	size, _ = strconv.Atoi(p.Settings["size"])
	minSize, _ = strconv.Atoi(p.Settings["min_size"])
	if e := p.Erasure; e.K > 0 {
		return e.K + e.M, cmp.Or(minSize, e.K+min(1, e.M-1))
	}
	defaults := cmp.Or(c.Cluster, &Cluster{})
	size = cmp.Or(size, defaults.Size, 3)
	return size, cmp.Or(minSize, min(size, cmp.Or(defaults.MinSize, 2)))
}

// FailureDomain returns the kind of unit over which a pool spreads its replicas.
func (c *Config) FailureDomain(p Pool) string {
	if p.FailureDomain != "" {
		return p.FailureDomain
	}
	if c.countDomains("host", p.Class) >= 3 {
		return "host"
	}
	return "osd"
}

// countDomains returns how many units of a kind have an OSD that may be of a class.
func (c *Config) countDomains(kind, class string) int {
	units := map[string]bool{}
	for _, o := range c.OSDs {
		if o.State == Removed || class != "" && o.Class != "" && o.Class != class {
			continue
		}
		node, _ := c.Node(o.Node)
		for _, place := range append([]string{"osd=" + o.Name, "host=" + o.Node}, node.Location...) {
			if strings.HasPrefix(place, kind+"=") {
				units[place] = true
			}
		}
	}
	return len(units)
}
