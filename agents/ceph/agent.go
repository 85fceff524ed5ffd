// Package ceph runs the agent that makes the Ceph cluster on the nodes match ceph/cluster.cfg.
//
// Each node's agent handles its own daemons and disks. One of them, the coordinator, also handles
// pools, file systems, flags and the sections of offline nodes. DESIGN.md has the safety rules.
package ceph

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/osddisk"
	"etcpve/agents/ceph/placement"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/safety"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// maxRounds is how often a run plans anew. A new node takes about ten rounds from its first
// file to its storages.
const maxRounds = 50

// Options say where the agent works.
type Options struct {
	Tree     pvefs.Tree
	Node     string
	Machine  *daemon.Machine
	DiskLock string
	// GoesDown reports whether the agents are ending because the node shuts down.
	GoesDown func(context.Context) bool
	Log      *slog.Logger
}

// An Agent is the Ceph agent of one node.
type Agent struct {
	Options
	ceph  *client.Client
	guard safety.Guard
	disks osddisk.Store
	loop  *reconcile.Loop

	forecaster   placement.Forecaster
	attempts     attempts
	shuttingDown atomic.Bool
	nooutLock    *semaphore.Weighted           // keeps Leave and clearNoout apart
	snapshot     atomic.Pointer[state.Cluster] // the last one observed
	workingConf  atomic.Pointer[[]byte]        // the last ceph.conf with which a new client has connected, and its name
	soundKeys    soundKeys
}

// New returns the agent.
func New(o Options) *Agent {
	a := &Agent{Options: o, ceph: client.New(o.Tree), nooutLock: semaphore.NewWeighted(1)}
	a.attempts.failed.Backoff = backoff
	a.forecaster.Ceph, a.forecaster.Runner = a.ceph, o.Machine.Runner
	a.guard = safety.Guard{Tree: o.Tree, Ceph: a.ceph}
	a.disks = osddisk.Store{Machine: o.Machine, Ceph: a.ceph, DiskLock: o.DiskLock}
	a.loop = reconcile.NewLoop(a, reconcile.Options{Name: "ceph", Tree: o.Tree, Node: o.Node, Keys: reconcile.OneKey("ceph"), MaxRounds: maxRounds, ReportEarly: true, Log: o.Log})
	return a
}

// Loop returns the agent's loop.
func (a *Agent) Loop() *reconcile.Loop { return a.loop }

// Run works until ctx ends. The daemons keep running.
func (a *Agent) Run(ctx context.Context) error {
	defer a.Close()
	return a.loop.Run(ctx)
}

// Close ends the connection to Ceph.
func (a *Agent) Close() { a.ceph.Close() }

// Desired implements reconcile.Agent.
func (a *Agent) Desired(v *view.View, _ string) (d plan.Desired, err error) {
	d.Config = &cephcluster.Config{}
	content, err := v.Read(cephcluster.File)
	if err == nil {
		d.Content = append([]byte{}, content...)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return d, err
	}
	refused, _ := cephcluster.Check(string(content))
	for _, e := range refused {
		d.Invalid = append(d.Invalid, e.Error())
	}
	d.Config = cephcluster.Parse(string(content))
	if d.Conf, err = v.Text(cephconf.Path); err != nil || d.Config.Cluster == nil {
		return d, err
	}
	admin, errAdmin := v.Exists(cephconf.AdminKeyring)
	mon, errMon := v.Exists(cephconf.MonKeyring)
	bootstrap, errBootstrap := v.Text(cephconf.BootstrapFile) // is created before the keyrings, and so read after them
	d.Bootstrap, d.HasKeyrings = strings.TrimSpace(bootstrap), admin || mon
	d.Storages, err = storagecfg.Read(v)
	return d, errors.Join(err, errBootstrap, errAdmin, errMon)
}

// Plan implements reconcile.Agent.
func (a *Agent) Plan(d plan.Desired, o plan.Observed) []plan.Action { return plan.Make(d, o).Actions }

// NewMachine returns this node as the home of Ceph's daemons. Run is the agents' run directory.
func NewMachine(tree pvefs.Tree, run string, systemd bool) *daemon.Machine {
	return &daemon.Machine{Conf: tree.Path(cephconf.Path), RunDir: filepath.Join(run, "ceph"), Systemd: systemd, Runner: host.System{}}
}
