package ceph

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/osddisk"
	"etcpve/agents/ceph/placement"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	hafiles "etcpve/agents/ha/files"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/view"
)

// usualTree is the mount to which /etc/ceph may be linked. An agent on another tree leaves /etc alone.
const usualTree = "/etc/pve"

// Observe implements reconcile.Agent.
func (a *Agent) Observe(ctx context.Context, _ string, d plan.Desired) (o plan.Observed, err error) {
	o = plan.Observed{Node: a.Node, Supervised: a.Machine.Systemd, ShuttingDown: a.shuttingDown.Load(), Setbacks: a.attempts.setbacks(d.Content)}
	if d.Content == nil && d.Conf == "" {
		return o, nil
	}
	if err := a.observeMembers(&o); err != nil {
		return o, err
	}
	o.NoAnswer = "there is no monitor yet"
	if cephconf.Parse(d.Conf).MonHost() != "" {
		if o.Ceph, err = a.readCeph(ctx, d.Content); err != nil {
			o.NoAnswer = err.Error()
		}
	}
	o.Coordinator = a.isCoordinator(o)
	if o.Coordinator && o.Ceph != nil && d.Config.Cluster != nil {
		o.NoNewClient, o.KeyFaults = a.tryNewClient(ctx, d.Storages), a.observeStorageKeys(ctx, d.Storages)
	}
	if err := a.observeMachine(ctx, d, &o); err != nil {
		return o, err
	}
	if err := a.observeAddresses(d, &o); err != nil {
		return o, err
	}
	plan.ObserveForecasts(d, &o, func(change placement.Change) placement.Forecast { return a.forecaster.Forecast(ctx, o.Ceph, change) })
	plan.ObserveGroups(d, &o, func() ([]state.Group, error) { return o.Ceph.Groups(ctx, a.ceph) })
	return o, nil
}

// readCeph reads all maps after an edit or a step, and otherwise only when they have changed.
func (a *Agent) readCeph(ctx context.Context, content []byte) (*state.Cluster, error) {
	var last *state.Cluster
	if a.attempts.idleFor() > busyFor && a.attempts.knows(content) {
		last = a.snapshot.Load()
	}
	c, err := state.Refresh(ctx, a.ceph, last)
	a.snapshot.Store(c)
	return c, err
}

func (a *Agent) observeMembers(o *plan.Observed) error {
	m, err := view.Of(a.Tree).Members()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	o.Quorate, o.Online, o.InMaintenance = m.Quorate || !m.Cluster, map[string]bool{a.Node: true}, map[string]bool{}
	for name, n := range m.Nodes {
		o.Online[name] = n.Online || name == a.Node
		o.InMaintenance[name] = maintenance.IsDraining(view.Of(a.Tree), name)
	}
	ha, _ := hafiles.Tree{Root: a.Tree}.Status() // HA reports a status that cannot be read
	for name, request := range ha.Requests {
		o.InMaintenance[name] = o.InMaintenance[name] || bool(request.Maintenance)
	}
	return nil
}

// isCoordinator picks the first node by name whose agent runs and reaches Ceph, or else the first
// whose agent runs. Two nodes may briefly both think so; their steps are safe to repeat.
func (a *Agent) isCoordinator(o plan.Observed) bool {
	for _, name := range slices.Sorted(maps.Keys(o.Online)) {
		if name == a.Node || !o.Online[name] {
			continue
		}
		status := reconcile.Read(a.Tree, filepath.Join("nodes", name, cephcluster.File))
		if status.State == "" || status.State == reconcile.Unknown {
			continue
		}
		theirs, ours := status.Value(connectionKey(name)) == connected, o.Ceph != nil
		if theirs && !ours || theirs == ours && name < a.Node {
			return false
		}
	}
	return true
}

func (a *Agent) observeMachine(ctx context.Context, d plan.Desired, o *plan.Observed) (err error) {
	if o.Daemons, err = a.Machine.List(ctx); err != nil {
		return err
	}
	if o.Records, err = a.disks.Records(); err != nil {
		return err
	}
	o.Missing, o.Serving, o.Disks = daemon.MissingPrograms(), map[cephcluster.Daemon]bool{}, map[string]osddisk.Disk{}
	for _, kind := range []string{cephcluster.OSDDaemon, cephcluster.Mon, cephcluster.Mgr, cephcluster.MDS} {
		if version, err := a.Machine.Version(ctx, kind); err == nil { // Missing has the others
			o.Release = daemon.Major(version)
			break
		}
	}
	for name, local := range o.Daemons {
		o.Serving[name] = name.Type == cephcluster.OSDDaemon && local.Running && a.Machine.IsServing(name)
	}
	for _, path := range plan.DisksToInspect(d, a.Node) {
		o.Disks[path] = a.disks.Inspect(ctx, path)
	}
	if a.Tree.Dir() == usualTree && d.Config.Cluster != nil {
		o.OutdatedFiles = a.Machine.OutdatedFiles(ctx, a.setup())
	}
	return nil
}

// setup returns what the local files have to say.
func (a *Agent) setup() daemon.Setup {
	conf, _ := a.Tree.ReadFile(cephconf.Path) // without these files, nothing is written from them
	crash, _ := a.Tree.ReadFile(cephconf.CrashKeyring)
	content, _ := a.Tree.ReadFile(cephcluster.File)
	records, _ := a.disks.Records()
	config := cephcluster.Parse(string(content))
	_, listed := config.Node(a.Node)
	return daemon.Setup{
		MonHost: cephconf.Parse(string(conf)).MonHost(), CrashKeyring: string(crash),
		HasDaemons: listed || len(records) > 0 || slices.ContainsFunc(config.OSDs, func(o cephcluster.OSD) bool { return o.Node == a.Node }),
	}
}
