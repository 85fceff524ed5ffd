package dump

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/cfs/format/guest"
)

// What a task notes of a container that is not as it was, for whoever has to repair it.
const (
	stoppedKey  = "stopped"
	frozenKey   = "frozen"
	copyKey     = "copy"     // the directory of a copy
	snapshotKey = "snapshot" // the volumes are about to have one
)

// snapshotName is that of the snapshots that a backup reads, as on Proxmox VE.
const snapshotName = "vzdump"

// copyName begins the names of directories with a copy.
const copyName = "vzdump-"

// unable says why the storages cannot keep the moment, "" if they can.
func (w *work) unable(c *guest.Config) string {
	if c.Snapshots[snapshotName] != nil { // which a backup would delete
		return "the container has a snapshot called '" + snapshotName + "'"
	}
	for _, v := range w.volumes {
		if can, err := w.Catalog.Can("snapshot", v.Volume, ""); err != nil || !can {
			return fmt.Sprintf("%s: '%s' does not support snapshots", v.Key, v.Volume)
		}
	}
	return ""
}

// still does something while nothing of the container runs.
func (w *work) still(ctx context.Context, do func() error) error {
	var began time.Time
	freeze := func(ctx context.Context) error {
		if status, err := w.at.Status(ctx, w.VMID); err != nil || status != "running" { // somebody has paused it
			return err
		}
		if err := w.Keep(frozenKey, "1"); err != nil {
			return err
		}
		w.Log.Printf("suspending guest")
		began = time.Now()
		if err := w.at.Freeze(ctx, w.VMID, false); err != nil {
			if running, e := w.runs(ctx); e != nil || running { // else it has ended meanwhile
				return errors.Join(err, e)
			}
		}
		return nil
	}
	thaw := func(ctx context.Context) error {
		if began.IsZero() {
			return nil
		}
		err := w.at.Freeze(ctx, w.VMID, true)
		w.Log.Printf("guest is online again after %.1f seconds", time.Since(began).Seconds())
		return errors.Join(err, w.Keep(frozenKey, ""))
	}
	return w.how.Interrupt(ctx, freeze, func(context.Context) error { return do() }, thaw)
}

func (w *work) syncVolumes() {
	if err := w.at.Sync(w.VMID); err != nil {
		w.Log.Warnf("the backup may lack the latest writes: %s", err)
	}
}

// fromSnapshots has the storages keep the moment.
func (w *work) fromSnapshots(ctx context.Context) error {
	if err := w.Keep(snapshotKey, "1"); err != nil {
		return err
	}
	w.syncVolumes() // most of it, while the container goes on
	err := w.still(ctx, func() error {
		w.syncVolumes()
		for _, v := range w.volumes {
			w.Log.Printf("create storage snapshot '%s' of %s", snapshotName, v.Key)
			if err := w.Catalog.Snapshot(ctx, v.Volume, snapshotName); err != nil {
				return fmt.Errorf("%w; the modes 'suspend' and 'stop' need no snapshot", err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	w.resumeReplication()
	return w.pack(ctx, snapshotName)
}

// end takes back what a backup has needed, also one whose agent has died: the task's notes
// tell.
func (w *work) end(ctx context.Context) (err error) {
	if w.Text(frozenKey) != "" {
		err = w.at.Freeze(ctx, w.VMID, true)
	}
	if w.Text(stoppedKey) != "" {
		err = errors.Join(err, w.restart(ctx))
	}
	if w.Text(snapshotKey) != "" {
		for _, v := range w.volumes {
			if e := w.Catalog.DeleteSnapshot(ctx, v.Volume, snapshotName); e != nil {
				w.Log.Warnf("remove snapshot '%s' of %s: %s", snapshotName, v.Key, e)
			}
		}
	}
	if dir := w.Text(copyKey); strings.HasPrefix(filepath.Base(dir), copyName) {
		if e := os.RemoveAll(dir); e != nil {
			w.Log.Warnf("remove the temporary copy %s: %s", dir, e)
		}
	}
	for _, key := range []string{frozenKey, stoppedKey, snapshotKey, copyKey} { // the next guest of the task has its own
		if w.Text(key) != "" {
			err = errors.Join(err, w.Keep(key, ""))
		}
	}
	return errors.Join(err, os.RemoveAll(w.dir))
}

// Repair lets a container go on that a dead agent was backing up.
func Repair(ctx context.Context, j job.Job) error {
	w := start(j, job.Backup{})
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return job.Gone(err)
	}
	if err := w.findVolumes(ctx, c); err != nil {
		return err
	}
	return w.end(ctx)
}
