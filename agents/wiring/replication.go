package wiring

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"etcpve/agents/guest/move"
	ha "etcpve/agents/ha/node"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/task"
	ctreplicate "etcpve/agents/lxc/replicate"
	ctverbs "etcpve/agents/lxc/verbs"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/migrate"
	vmreplicate "etcpve/agents/qemu/replicate"
	"etcpve/agents/replication"
	"etcpve/agents/replication/remote"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// replicationDirs are where the node keeps the state and the logs of replication.
func (p env) replicationDirs() (state, logs string) {
	if p.Run == "" {
		return replication.DefaultDir, replication.DefaultLogs
	}
	return filepath.Join(p.Run, "replication"), filepath.Join(p.Run, "replicate")
}

// bitmaps keeps the dirty bitmaps of VMs while they are stopped.
func (p env) bitmaps() bitmaps.Keeper {
	dir, _ := p.replicationDirs()
	backups := bitmaps.BackupStore{Dir: filepath.Join(filepath.Dir(dir), "backup-bitmaps"), RunDir: p.guestRun(), Catalog: p.catalog()}
	return bitmaps.Keeper{Dir: dir, Path: p.catalog().Path, Backups: backups}
}

// replication describes how this node replicates its guests.
func (p env) replication(log *slog.Logger) replication.Node {
	dir, logs := p.replicationDirs()
	return replication.Node{
		Tree: p.Tree, Name: p.Node, Dir: dir, Logs: logs, Turns: replica.Turns(p.guestLocks()), Catalog: p.catalog(), Images: vmreplicate.Images{}, Notify: p.notify().Tell,
		LastRunTime: p.lastRunTime,
		Kinds: map[layout.Kind]replication.Kind{
			layout.QEMU: {Job: vms{p, log}.node().Job, PID: vmreplicate.PID, Track: vmreplicate.Track, Release: vmreplicate.Release, EndMirror: vmreplicate.EndMirror,
				DeleteSnapshot: vmreplicate.DeleteSnapshot},
			layout.LXC: {Job: containers{p, log}.node().Job, PID: ctreplicate.PID, Freeze: ctreplicate.Freeze, Release: ctreplicate.Release, Activate: ctreplicate.Activate},
		},
	}
}

// lastRunTime is how long the last replication runs may delay the end of the agents. The guests of a
// node that reboots are off meanwhile, and usually return with it.
func (p env) lastRunTime(ctx context.Context) time.Duration {
	switch {
	case ha.NodePowersOff(ctx, p.haRun()):
		return 15 * time.Minute
	case ha.NodeGoesDown(ctx, p.haRun()):
		return time.Minute
	}
	return 0
}

// remoteReplication describes how this node replicates guests to and from other clusters.
func (p env) remoteReplication(log *slog.Logger) remote.Node {
	return remote.Node{Node: p.replication(log), TaskLogs: p.taskLogs(), Logger: log,
		Devices: map[layout.Kind]func(*guest.Config) []string{layout.QEMU: migrate.LocalDevices, layout.LXC: ctverbs.Local}}
}

// withReplication lets a task migrate a guest by way of its copy.
func (p env) withReplication(h task.Handler, kind layout.Kind, log *slog.Logger) task.Handler {
	n := p.replication(log)
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		if err := h(move.WithReplication(ctx, n.SyncForMigration), r, log); err != nil {
			return err
		}
		vmid, _ := layout.ParseVMID(r.ID) // the migration has checked it
		if err := n.NoteDeparture(ctx, kind, vmid); err != nil {
			log.Warnf("the copy on this node is not checked for writes until its next run: %s", err)
		}
		return nil
	}
}
