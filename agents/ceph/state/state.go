// Package state reads the maps of a Ceph cluster into one snapshot. It changes nothing.
package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/cephcluster"
)

// probeTimeout is how long the monitors may take to answer the first question.
const probeTimeout = 5 * time.Second

// maxAge is how long Refresh keeps options and claims, whose changes the status does not show.
const maxAge = 2 * time.Minute

// A Cluster is what the monitors know. None of it needs a manager.
type Cluster struct {
	Status   Status
	MonMap   MonMap
	OSDMap   OSDMap
	MgrMap   MgrMap
	FSMap    FSMap
	Crush    Crush
	Options  []Option
	Monitors []Metadata
	Claims   map[string]string // by key, without ClaimPrefix

	readAt time.Time // of all but Status
}

// Read asks the monitors for all maps.
func Read(ctx context.Context, ceph client.Commander) (*Cluster, error) {
	return Refresh(ctx, ceph, nil)
}

// Refresh is Read for a caller that polls. It asks only for the status if the maps of the last
// snapshot are still current, because the monitors write each question to their audit log.
func Refresh(ctx context.Context, ceph client.Commander, last *Cluster) (*Cluster, error) {
	c := &Cluster{Claims: map[string]string{}, readAt: time.Now()}
	if err := client.Decode(ctx, ceph, client.Command{Prefix: "status", Timeout: probeTimeout}, &c.Status); err != nil {
		return nil, err
	}
	if last != nil && last.Status.versions == c.Status.versions && time.Since(last.readAt) < maxAge {
		same := *last
		same.Status = c.Status
		return &same, nil
	}
	var claims map[string]string
	queries := []struct {
		prefix string
		args   client.Args
		into   any
	}{
		{"mon dump", nil, &c.MonMap}, {"osd dump", nil, &c.OSDMap}, {"mgr dump", nil, &c.MgrMap}, {"fs dump", nil, &c.FSMap},
		{"osd crush dump", nil, &c.Crush}, {"config dump", nil, &c.Options}, {"mon metadata", nil, &c.Monitors},
		{"config-key dump", client.Args{"key": ClaimPrefix}, &claims},
	}
	errs := make([]error, len(queries))
	var asking sync.WaitGroup
	for i, q := range queries {
		asking.Go(func() { errs[i] = client.Decode(ctx, ceph, client.Command{Prefix: q.prefix, Args: q.args}, q.into) })
	}
	asking.Wait()
	for key, value := range claims {
		c.Claims[strings.TrimPrefix(key, ClaimPrefix)] = value
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return nil, errs[i]
	}
	if err := checkFormat(c.Claims); err != nil {
		return nil, err
	}
	return c, nil
}

// Status is the output of "ceph status". After a cold start, its figures about OSDs and
// placement groups are those from before.
type Status struct {
	versions
	Health struct {
		Status string
		Checks map[string]struct {
			Severity string
			Muted    bool
			Summary  struct{ Message string }
		}
	}
	Quorum []string `json:"quorum_names"`
	PGMap  PGMap
}

// A PGMap has the figures about space and recovery, in bytes and objects.
type PGMap struct {
	Used         int64 `json:"bytes_used"`
	Total        int64 `json:"bytes_total"`
	Degraded     int64 `json:"degraded_objects"`
	Misplaced    int64 `json:"misplaced_objects"`
	Unfound      int64 `json:"unfound_objects"`
	RecoveryRate int64 `json:"recovering_bytes_per_sec"`
}

// versions are the parts of the status that change with the maps.
type versions struct {
	FSID                  string
	Election              int `json:"election_epoch"`
	MonMap, OSDMap, FSMap struct{ Epoch int }
	MgrMap                struct {
		Available bool
		Standbys  int `json:"num_standbys"`
	}
}

// A MonMap lists the monitors.
type MonMap struct {
	MinRelease int `json:"min_mon_release"`
	Mons       []Monitor

	// The types of keys. They are empty in the releases that know only aes.
	AllowedCiphers  []Cipher `json:"auth_allowed_ciphers"`  // with which a client or daemon may log in
	PreferredCipher Cipher   `json:"auth_preferred_cipher"` // of new keys
	ServiceCipher   Cipher   `json:"auth_service_cipher"`   // of the tickets for daemons
}

// A Cipher is a type of key.
type Cipher struct{ Name string }

// Allows reports whether the monitors list a type of key as allowed.
func (m MonMap) Allows(keyType string) bool {
	return slices.Contains(m.AllowedCiphers, Cipher{keyType})
}

// A Monitor is an entry of the MonMap.
type Monitor struct {
	Name      string
	Addresses struct {
		Vector []struct{ Type, Addr string } `json:"addrvec"`
	} `json:"public_addrs"`
}

// Has reports whether a monitor is in the map.
func (m MonMap) Has(name string) bool {
	return slices.ContainsFunc(m.Mons, func(mon Monitor) bool { return mon.Name == name })
}

// IP returns the monitor's first address.
func (m Monitor) IP() string {
	for _, a := range m.Addresses.Vector {
		if address, err := netip.ParseAddrPort(a.Addr); err == nil {
			return address.Addr().String()
		}
	}
	return ""
}

// Hosts returns the monitor's entries for mon_host: its IP addresses, with ports unless those are the usual ones.
func (m Monitor) Hosts() (hosts []string) {
	var full []string
	usual := true
	for _, a := range m.Addresses.Vector {
		address, err := netip.ParseAddrPort(a.Addr)
		usual = usual && err == nil && (address.Port() == 3300 || address.Port() == 6789)
		full = append(full, a.Type+":"+a.Addr)
		if ip := address.Addr().String(); !slices.Contains(hosts, ip) {
			hosts = append(hosts, ip)
		}
	}
	if !usual {
		return []string{"[" + strings.Join(full, ",") + "]"}
	}
	return hosts
}

// Metadata is what a daemon has said about itself at its last start.
type Metadata struct {
	Name     string // of a monitor, manager or metadata server
	ID       int    // of an OSD
	Hostname string
	Version  string `json:"ceph_version"`
}

// Node returns the name of the node on which the daemon ran.
func (m Metadata) Node() string {
	node, _, _ := strings.Cut(m.Hostname, ".")
	return node
}

// NodeOfMonitor returns the node of a monitor. One that has never reported is named after its node.
func (c *Cluster) NodeOfMonitor(name string) string {
	if m, ok := find(c.Monitors, func(m Metadata) bool { return m.Name == name && m.Hostname != "" }); ok {
		return m.Node()
	}
	return name
}

// A MgrMap lists the managers that run.
type MgrMap struct {
	Active    string `json:"active_name"`
	Available bool
	Standbys  []struct{ Name string }
}

// An FSMap lists the file systems and the metadata servers that run.
type FSMap struct {
	Standbys    []MDS
	FileSystems []FileSystem
}

// An MDS is a running metadata server.
type MDS struct{ Name, State string }

// A FileSystem is a CephFS.
type FileSystem struct {
	ID  int
	Map struct {
		Name         string         `json:"fs_name"`
		Servers      map[string]MDS `json:"info"`
		DataPools    []int          `json:"data_pools"`
		MetadataPool int            `json:"metadata_pool"`
		MaxRanks     int            `json:"max_mds"`
		Ranks        []int          `json:"in"`
		Flags        int
	} `json:"mdsmap"`
}

// Pools returns the numbers of the file system's pools.
func (f FileSystem) Pools() []int { return append([]int{f.Map.MetadataPool}, f.Map.DataPools...) }

// AllowsStandbyReplay reports whether allow_standby_replay is set.
func (f FileSystem) AllowsStandbyReplay() bool {
	const flag = 1 << 5 // Ceph 16 shows the flags only as a number
	return f.Map.Flags&flag != 0
}

// IsActive reports whether a metadata server serves the file system.
func (f FileSystem) IsActive() bool {
	for _, s := range f.Map.Servers {
		if s.State == "up:active" {
			return true
		}
	}
	return false
}

// FileSystem returns the file system with a name.
func (c *Cluster) FileSystem(name string) (FileSystem, bool) {
	return find(c.FSMap.FileSystems, func(f FileSystem) bool { return f.Map.Name == name })
}

// FileSystemOf returns the file system for which a metadata server is active.
func (c *Cluster) FileSystemOf(server string) (FileSystem, bool) {
	return find(c.FSMap.FileSystems, func(f FileSystem) bool {
		return slices.Contains(slices.Collect(maps.Values(f.Map.Servers)), MDS{Name: server, State: "up:active"})
	})
}

// MDS returns a running metadata server.
func (c *Cluster) MDS(name string) (MDS, bool) {
	servers := slices.Clone(c.FSMap.Standbys)
	for _, f := range c.FSMap.FileSystems {
		for _, s := range f.Map.Servers {
			servers = append(servers, s)
		}
	}
	return find(servers, func(s MDS) bool { return s.Name == name })
}

// IsUp reports whether the monitors count a daemon as working.
func (c *Cluster) IsUp(d cephcluster.Daemon) bool {
	switch d.Type {
	case cephcluster.Mon:
		return slices.Contains(c.Status.Quorum, d.ID)
	case cephcluster.Mgr:
		return c.MgrMap.Active == d.ID && c.MgrMap.Available || slices.Contains(c.MgrMap.Standbys, struct{ Name string }{d.ID})
	case cephcluster.MDS:
		s, _ := c.MDS(d.ID)
		return slices.Contains([]string{"up:active", "up:standby", "up:standby-replay"}, s.State)
	}
	o, _ := find(c.OSDMap.OSDs, func(o OSD) bool { return o.Daemon() == d })
	return o.Up == 1
}

// An Option is a setting in the monitors' configuration database.
type Option struct{ Section, Name, Value, Mask string }

// Option returns the value of a setting in one section, or "".
func (c *Cluster) Option(section, name string) string {
	o, _ := find(c.Options, func(o Option) bool { return o.Section == section && o.Name == name && o.Mask == "" })
	return o.Value
}

// DaemonOptions returns the function that looks a daemon's options up in the database. That returns "" if c is nil,
// and for an option that somebody has set for a host or device class, whose value for the daemon is not known.
func (c *Cluster) DaemonOptions(d cephcluster.Daemon) func(name string) string {
	return func(name string) string {
		if c == nil || slices.ContainsFunc(c.Options, func(o Option) bool { return o.Name == name && o.Mask != "" }) {
			return ""
		}
		return cmp.Or(c.Option(d.String(), name), c.Option(d.Type, name), c.Option("global", name))
	}
}

// IsTemporary reports whether a command has failed for a reason that may pass by itself.
func IsTemporary(err error) bool {
	_, isWaiting := errors.AsType[*Waiting](err)
	return isWaiting || errors.Is(err, client.ErrNoAnswer) || errors.Is(err, client.ErrKeyRefused)
}

// Waiting is the error of a step that is not possible or not safe yet.
type Waiting struct{ Reason string }

func (w *Waiting) Error() string { return w.Reason }

// Waitf returns a *Waiting.
func Waitf(format string, args ...any) error { return &Waiting{fmt.Sprintf(format, args...)} }

// Await calls check until it returns nil or an error that is not temporary. When the limit has
// passed, it returns the last error.
func Await(ctx context.Context, limit time.Duration, check func() error) error {
	for deadline, pauses := time.Now().Add(limit), wait.Doubling(100*time.Millisecond, time.Second); ; {
		if err := check(); !IsTemporary(err) || !time.Now().Before(deadline) {
			return err
		}
		if err := pauses.Sleep(ctx); err != nil {
			return err
		}
	}
}

func find[T any](list []T, match func(T) bool) (found T, ok bool) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i], true
	}
	return found, false
}
