package wiring

import (
	"log/slog"
	"path/filepath"

	"etcpve/agents/access"
	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/kinds"
	"etcpve/agents/guest/readiness"
	"etcpve/agents/guest/remote"
	"etcpve/agents/kit/method"
	"etcpve/agents/lxc"
	ctmethods "etcpve/agents/lxc/methods"
	ctnode "etcpve/agents/lxc/node"
	ctverbs "etcpve/agents/lxc/verbs"
	"etcpve/cfs/layout"
)

// containers are the guests of liblxc.
type containers struct {
	env
	log *slog.Logger
}

var _ kinds.Kind = containers{}

// containerRun is the run directory of containers.
func (p env) containerRun() string {
	if p.Run == "" {
		return lxc.DefaultRun
	}
	return filepath.Join(p.Run, "pve-lxc")
}

// containerPath is where liblxc finds containers.
func (p env) containerPath() string {
	if p.Run == "" {
		return lxc.DefaultPath
	}
	return filepath.Join(p.Run, "lxc")
}

// containerLogs is for what containers print that are a single program.
func (p env) containerLogs() string {
	if p.Run == "" {
		return lxc.DefaultLogs
	}
	return filepath.Join(p.Run, "lxc-logs")
}

func (c containers) node() ctnode.Node {
	return ctnode.Node{Files: conf.Files{Tree: c.Tree, Node: c.Node, Kind: layout.LXC, Locks: c.guestLocks(), Admission: c.admission(), Leaves: c.leaves},
		Rehearsal: lxc.Rehearsal(c.catalog()), RunDir: c.containerRun(), Output: c.containerLogs(), Catalog: c.catalog().Devices()}
}

func (c containers) Driver() job.Driver { return c.node() }

func (c containers) Agent() (kinds.Agent, error) {
	return lxc.New(lxc.Options{
		Tree: c.Tree, Node: c.Node, RunDir: c.containerRun(), Locks: c.guestLocks(), Path: c.containerPath(), Output: c.containerLogs(), Boot: c.boot(layout.LXC, c.log), Storages: c.catalog().Devices(), Admission: c.admission(), Log: c.log,
		Readiness: c.checkingStarts(&readiness.Checker{Catalog: c.catalog().Devices()}), TaskList: c.powerTasks(layout.LXC, c.node(), c.log),
	})
}

func (c containers) Tasks() (kinds.Tasks, error) {
	at, keys := c.node(), access.NewAuthenticator(c.Tree)
	own := ctverbs.Tasks(at)
	away := remote.Verbs{Kind: layout.LXC, Job: at.Job, RunDir: at.RunDir, Local: ctverbs.Local, Ticket: keys.TunnelTicket, As: keys.As}
	return kinds.Tasks{Handlers: away.Handlers(own.Handlers), Repairs: away.Repairs(own.Repairs)}, nil
}

func (c containers) Methods() []method.Method {
	return append(ctmethods.Table(c.guestMethods(c.log), c.containerRun(), c.containerLogs()), c.tunnelMethods(layout.LXC, c.containerRun(), c.log)...)
}
