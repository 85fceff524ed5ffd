// Package checks looks for problems in the agents' statuses, in the statistics and on the machine.
//
// A node checks its own guests, storages and hardware, and what it can see of the whole cluster.
// A check changes nothing and applies no rules.
package checks

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/ha"
	hafiles "etcpve/agents/ha/files"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Options say what a node's checks look at.
type Options struct {
	Tree           pvefs.Tree
	Node           string
	Catalog        storage.Catalog
	TaskLogs       string
	BackupDefaults string // the path of vzdump.conf
	Sys            fs.FS  // the kernel's /sys
	Root           string // the directory that has the node's etc and usr

	// Processes are the names of the agents' processes that publish a status. The first runs these checks.
	Processes []string
	// ProcessStatus returns the path below .status of the document about a process.
	ProcessStatus func(node, process string) string

	// Get calls the API method at a path below /nodes/NODE/.
	Get func(ctx context.Context, path string) (any, error)
	Run func(ctx context.Context, c host.Command) ([]byte, error)
}

// A Check looks for some of the conditions. After an error its findings count, but prove no recovery.
type Check struct {
	Name  string        // what it looks at, as in "cannot check the disks"
	Every time.Duration // 0 for every round
	Delay time.Duration // from the start of the agent to the first run
	// IsSlow says that it may block, and so runs in the background.
	IsSlow bool
	// IsAboutMembers says that it runs again as soon as the cluster's definition has changed.
	IsAboutMembers bool
	Look           func(context.Context, *Snapshot) ([]problem.Finding, error)
}

// All returns the checks of a node. Each must be run by one goroutine at a time.
func All(o Options) []Check {
	const afterBoot = 5 * time.Minute // leaves the disks and the CPU to the guests that start
	return []Check{
		{Name: "members", Look: (&memberCheck{Options: o}).look},
		{Name: "votes", Look: votes},
		{Name: "agents", Look: o.agents},
		{Name: "storages", Look: o.storages},
		{Name: "LUNs", Look: o.luns},
		{Name: "size of /etc/pve", Look: o.treeUsage},
		{Name: "guests", Look: (&guestCheck{Options: o}).look},
		{Name: "HA resources", Look: o.haResources},
		{Name: "recovery of HA resources", Every: time.Minute, IsSlow: true, IsAboutMembers: true, Look: o.haProtection},
		{Name: "watchdog", Every: time.Minute, Look: o.watchdog},
		{Name: "Ceph status", Look: o.ceph},
		{Name: "replication jobs", Every: 30 * time.Second, Look: o.replication},
		{Name: "scheduled jobs", Look: o.scheduledJobs},
		{Name: "temperatures", Delay: 30 * time.Second, Look: (&temperatureCheck{Options: o}).look},
		{Name: "certificates", Every: time.Minute, Look: o.certificates},
		{Name: "keys of the certificates", Every: 20 * time.Second, Look: o.certificateKeys},
		{Name: "files outside /etc/pve", Every: 20 * time.Second, Look: o.hostFiles},
		{Name: "tasks", Every: time.Minute, IsSlow: true, Look: o.tasks},
		{Name: "files", Every: 20 * time.Second, IsSlow: true, Look: (&fileCheck{Options: o}).look},
		{Name: "unsafe defaults", Every: 20 * time.Second, IsSlow: true, Look: (&defaultsCheck{Options: o}).look},
		{Name: "quotas", Every: 20 * time.Second, IsSlow: true, Look: o.quotas},
		{Name: "cluster links", Every: 20 * time.Second, IsSlow: true, Look: o.links},
		{Name: "bonds", Every: 20 * time.Second, IsSlow: true, Look: o.bonds},
		{Name: "cluster status", Every: time.Minute, Delay: time.Minute, IsSlow: true, IsAboutMembers: true, Look: o.clusterStatus},
		{Name: "backups", Every: time.Minute, IsSlow: true, Look: (&backupCheck{Options: o}).look},
		{Name: "thin pools", Every: time.Minute, IsSlow: true, Look: o.thinPools},
		{Name: "ZFS pools", Every: time.Minute, IsSlow: true, Look: o.zfsPools},
		{Name: "ZFS module", Every: 5 * time.Minute, IsSlow: true, Look: o.zfsModule},
		{Name: "file systems of containers", Every: time.Minute, IsSlow: true, Look: o.containerFileSystems},
		{Name: "btrfs file systems", Every: time.Minute, IsSlow: true, Look: o.btrfs},
		{Name: "disks", Every: 6 * time.Hour, Delay: afterBoot, IsSlow: true, Look: o.disks},
		{Name: "mail queue", Every: 10 * time.Minute, Delay: afterBoot, IsSlow: true, Look: (&mailQueueCheck{Options: o}).look},
		{Name: "packages", Every: 10 * time.Minute, Delay: afterBoot, IsSlow: true, Look: o.packages},
	}
}

// A Snapshot is what several checks need, read once in each round. Nobody may change it.
type Snapshot struct {
	Now      time.Time
	Members  members.Members
	Guests   map[uint32]layout.Guest // of all nodes
	Labels   map[uint32]vmlist.Labels
	Samples  sample.Samples
	Storages []*storage.Config // those that are enabled on this node

	Definition string // the text of corosync.conf

	ha    ha.ManagerStatus
	haErr error

	isDrained func(node string) bool
	// isLeaving reports whether a node has begun to shut down or reboot, and has not come back.
	isLeaving func(node string) bool
}

// isSampling reports whether a node's agents have measured it a moment ago.
func (s *Snapshot) isSampling(node string) bool {
	return s.Now.Sub(s.Samples.Nodes[node].Time) < staleSample
}

// isFirstNode reports whether a node runs the checks that one node runs for all. Nodes of older releases may lack them.
func (s *Snapshot) isFirstNode(node string) bool {
	for name, n := range s.Members.Nodes {
		if name < node && n.Online && n.Protocol >= s.Members.Protocol {
			return false
		}
	}
	return true
}

// HasQuorum reports whether the node belongs to a majority, or to no cluster.
func (s *Snapshot) HasQuorum() bool { return s.Members.Quorate || !s.Members.Cluster }

// Read takes a snapshot of a mounted tree.
func Read(o Options, now time.Time) (*Snapshot, error) {
	s := &Snapshot{Now: now}
	var e1, e2, e3, e4 error
	s.Members, e1 = view.Of(o.Tree).Members()
	s.Guests, e2 = guestsByVMID(view.Of(o.Tree))
	s.Labels, e3 = view.Of(o.Tree).GuestLabels()
	if errors.Is(e3, fs.ErrNotExist) {
		e3 = nil
	}
	s.Definition, _ = view.Of(o.Tree).Text(corosync.File) // it only makes checks run sooner
	s.Samples, e4 = sample.Read(o.Tree)
	s.isDrained = func(node string) bool { return maintenance.IsDraining(view.Of(o.Tree), node) }
	s.isLeaving = o.isLeaving
	s.ha, s.haErr = hafiles.Tree{Root: o.Tree}.Status()
	configs, _, e5 := storage.ReadConfigs(o.Tree)
	for _, c := range configs {
		if c.Enabled() && c.OnNode(o.Node) {
			s.Storages = append(s.Storages, c)
		}
	}
	return s, errors.Join(e1, e2, e3, e4, e5)
}

func guestsByVMID(v *view.View) (map[uint32]layout.Guest, error) {
	guests, err := v.GuestList()
	byVMID := make(map[uint32]layout.Guest, len(guests))
	for _, g := range guests {
		byVMID[g.VMID] = g.Guest
	}
	return byVMID, err
}

// records calls an API method of this node that returns a list.
func (o Options) records(ctx context.Context, path string) ([]method.Record, error) {
	answer, err := o.Get(ctx, path)
	list, _ := answer.([]method.Record)
	return list, err
}

// found returns a finding with a text.
func found(p problem.Problem, text string) problem.Finding {
	p.Text = text
	return problem.Finding{Problem: p}
}

// unknown returns the finding that keeps a problem open while its object cannot be observed.
func unknown(p problem.Problem) problem.Finding { return problem.Finding{Problem: p, Unknown: true} }
