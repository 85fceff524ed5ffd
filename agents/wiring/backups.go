package wiring

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"etcpve/agents/access"
	accessmethods "etcpve/agents/access/methods"
	"etcpve/agents/backup"
	"etcpve/agents/backup/clusterbackup"
	"etcpve/agents/backup/lastgood"
	"etcpve/agents/backup/methods"
	"etcpve/agents/guest/autosnap"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/task"
	ctdump "etcpve/agents/lxc/dump"
	"etcpve/agents/qemu/archive/inside"
	"etcpve/agents/qemu/dump"
	"etcpve/agents/storage"
	"etcpve/agents/storage/filerestore"
	storagemethods "etcpve/agents/storage/methods"
	"etcpve/agents/tools/pvesm"
	"etcpve/cfs/layout"
)

// backs adds the tasks that back up guests and the cluster.
func (p env) backs(o *task.Options, log *slog.Logger) {
	b := p.backups(log)
	task.Register(o.Handlers, b.Handlers())
	task.Register(o.Repairs, b.Repairs())
	task.Register(o.Handlers, p.clusterBackups().Handlers())
}

// clusterBackups describes how this node backs up itself and the cluster's configuration.
func (p env) clusterBackups() clusterbackup.Node {
	return clusterbackup.Node{Catalog: p.catalog(), Runner: host.System{}, Root: "/"}
}

// backups describes how this node backs up its guests.
func (p env) backups(log *slog.Logger) backup.Backups {
	logs := backup.LogDir
	if p.Run != "" {
		logs = filepath.Join(p.Run, "vzdump")
	}
	return backup.Backups{
		Tree: p.Tree, Node: p.Node, Catalog: p.catalog(), Defaults: backup.DefaultsFile, Logs: logs, Lock: filepath.Join(p.guestLocks(), "vzdump.lock"),
		Hung: storage.Hung, Tell: p.tellOfBackups, Trials: p.trials(), Tried: p.tried(),
		Kinds: map[layout.Kind]backup.Kind{
			layout.QEMU: {Job: vms{p, log}.node().Job, Form: "vma", Write: dump.Write, Store: dump.Store, Repair: dump.Repair},
			layout.LXC:  {Job: containers{p, log}.node().Job, Form: "tar", Write: ctdump.Write, Store: ctdump.Store, Repair: ctdump.Repair, CanSnapshot: ctdump.CanSnapshot},
		},
	}
}

// tellOfBackups says how a run has ended: to those who are named, or to whoever wants to know.
func (p env) tellOfBackups(ctx context.Context, to []string, n backup.News) error {
	e := notification.Event{Severity: "info", Time: time.Now(), Title: n.Title, Text: n.Text, Data: n.Data, Fields: map[string]string{"type": "vzdump", "hostname": p.Node}}
	if n.Failed {
		e.Severity = "error"
	}
	if n.JobID != "" {
		e.Fields["job-id"] = n.JobID
	}
	if len(to) > 0 {
		return p.notify().Mail(ctx, to, e)
	}
	return p.notify().Tell(ctx, e)
}

// backupMethods are those about backups.
func (p env) backupMethods() []method.Method {
	return methods.Table(methods.Options{Tree: p.Tree, Node: p.Node, Logs: p.taskLogs(), Catalog: p.catalog(), Defaults: backup.DefaultsFile, Config: pvesm.Node{Catalog: p.catalog()}.Config})
}

// reportMethods are the reports on the backups of all guests, and on who can reach them.
func (p env) reportMethods(who *access.Authenticator) []method.Method {
	return append(lastgood.Table(p.Tree), accessmethods.Report(p.Tree, who)...)
}

func newBackupLister(p env, log *slog.Logger) (agent, error) {
	return lastgood.NewAgent(p.catalog(), log), nil
}

// newJobs makes the agent that begins what jobs.cfg lists.
func newJobs(p env, log *slog.Logger) (agent, error) {
	dir := jobs.DefaultDir
	if p.Run != "" {
		dir = filepath.Join(p.Run, "jobs")
	}
	return jobs.New(jobs.Options{Tree: p.Tree, Node: p.Node, Dir: dir, Logs: p.taskLogs(), Log: log, Kinds: map[string]jobs.Kind{
		"cluster-backup": p.clusterBackups().Jobs(),
		"prune":          storagemethods.PruneJobs(p.catalog()),
		"pull":           storagemethods.PullJobs(p.catalog()),
		"realm-sync":     accessmethods.Jobs(p.Tree, p.Node),
		"snapshot":       autosnap.Node{Tree: p.Tree, Name: p.Node}.Jobs(),
		"update":         p.newContainers().UpdateJobs(),
		"verify":         storagemethods.VerifyJobs(p.catalog()),
		"vzdump":         p.backups(log).Jobs(),
	}}), nil
}

// backupFiles reads single files of backups.
func (p env) backupFiles() *filerestore.Index {
	helper := inside.New(inside.Default)
	helper.NoKVM = p.noKVM
	return &filerestore.Index{Disks: helper, API: p.fileLister()}
}

// fileLister lets commands use the helper VM of the node's API.
func (p env) fileLister() filerestore.Lister {
	return storagemethods.ListerOf(p.Tree, p.Node, access.NewAuthenticator(p.Tree))
}
