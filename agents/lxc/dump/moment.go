package dump

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/job"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/record"
	config "etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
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
func (w *work) unable() string {
	for _, v := range w.volumes {
		if can, err := w.Catalog.Can("snapshot", v.Volume, ""); err != nil || !can {
			return fmt.Sprintf("%s: no snapshots of '%s'", v.Key, v.Volume)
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

// fromSnapshots has the storages keep the moment.
func (w *work) fromSnapshots(ctx context.Context) error {
	if err := w.Keep(snapshotKey, "1"); err != nil {
		return err
	}
	unix.Sync() // most of it, while the container goes on
	err := w.still(ctx, func() error {
		unix.Sync()
		for _, v := range w.volumes {
			w.Log.Printf("create storage snapshot '%s' of %s", snapshotName, v.Key)
			if err := w.Catalog.Snapshot(ctx, v.Volume, snapshotName); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return w.pack(ctx, snapshotName)
}

// mounted refuses to take files from a container that has other volumes in their places than
// the configuration names. A volume that is only yet to come holds nothing that it uses.
func (w *work) mounted(inEffect *config.Section) error {
	has := config.Volumes(layout.LXC, inEffect)
	for _, v := range w.volumes {
		i := slices.IndexFunc(has, func(h config.Volume) bool { return h.Volume == v.Volume || h.Options["mp"] == v.Options["mp"] })
		switch {
		case i < 0:
			w.Log.Warnf("%s: '%s' is not mounted yet: its files are not in the backup", v.Key, v.Volume)
		case has[i].Volume != v.Volume || has[i].Options["mp"] != v.Options["mp"]:
			return fmt.Errorf("%s: the container still has '%s' at %s: restart it, or back it up in mode 'stop'", v.Key, has[i].Volume, cmp.Or(has[i].Options["mp"], "/"))
		}
	}
	return nil
}

// fromCopy copies the files twice: while the container goes on, and what has changed
// meanwhile while it stands still.
func (w *work) fromCopy(ctx context.Context) error {
	dir, err := os.MkdirTemp(w.how.Scratch, fmt.Sprintf("%s%d-", copyName, w.VMID))
	if err != nil {
		return fmt.Errorf("tmpdir: %w", err)
	}
	if err := errors.Join(w.Keep(copyKey, dir), w.give(dir)); err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	r, _, err := record.Dir(w.at.RunDir).Load(w.VMID)
	if err != nil {
		return err
	}
	if err := w.mounted(r.Section()); err != nil {
		return err
	}
	stage := hold.Stage{Dir: filepath.Join(w.dir, "root"), Beside: dir, Process: r.Init.PID, Maps: w.maps, Gently: w.how.Gently, Argv: []string{
		"rsync", "--archive", "--hard-links", "--acls", "--xattrs", "--numeric-ids", "--sparse", "--delete", "--no-whole-file"}}
	for _, pattern := range w.how.Exclude { // which begins with a slash where it is for the root, as tar's do here
		stage.Argv = append(stage.Argv, "--exclude="+pattern)
	}
	stage.Argv = append(stage.Argv, hold.Here+"/", hold.There+"/")
	for _, v := range w.volumes {
		stage.Mounts = append(stage.Mounts, hold.Mount{Key: v.Key, Target: v.Options["mp"]})
	}
	w.Log.Printf("starting first sync to %s", dir)
	// What vanishes under the copy, or changes, is for the second one, which has no limit:
	// the container waits for it.
	first := stage
	first.Argv = slices.Insert(slices.Clone(stage.Argv), 1, fmt.Sprintf("--bwlimit=%d", w.how.Limit))
	if err := w.sync(ctx, first); err != nil {
		w.Log.Printf("first sync: %s", err)
	}
	err = w.still(ctx, func() error {
		w.Log.Printf("starting final sync")
		stage.Gently = nil
		return w.sync(ctx, stage)
	})
	if running, e := w.runs(ctx); err != nil && e == nil && !running {
		w.Log.Printf("the container has ended meanwhile: its volumes are read")
		return w.pack(ctx, "")
	}
	if err != nil {
		return fmt.Errorf("copy to %s: %w: name a tmpdir with more room, or use mode stop", w.how.Scratch, err)
	}
	return w.files(ctx, []hold.Mount{{Key: "copy", Source: dir, Directory: true, Options: []string{"ro"}}})
}

// sync runs rsync. The root of an unprivileged container can make no device but the whiteout of
// overlayfs, and could use no other: those are left out.
func (w *work) sync(ctx context.Context, s hold.Stage) error {
	err := s.Play(ctx, w.program, io.Discard)
	if err == nil || len(w.maps) == 0 || !strings.Contains(err.Error(), "] mknod ") {
		return err
	}
	// The whiteouts are there now. A pass without devices tells whether anything else has failed.
	s.Argv = slices.Insert(slices.Clone(s.Argv), len(s.Argv)-2, "--no-devices")
	return s.Play(ctx, w.program, io.Discard)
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
		err = errors.Join(err, os.RemoveAll(dir))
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
	for _, v := range config.BackupVolumes(w.Kind, c.Main) {
		if v.Included {
			w.volumes = append(w.volumes, v.Volume)
		}
	}
	return w.end(ctx)
}
