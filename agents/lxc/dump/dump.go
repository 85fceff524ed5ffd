// Package dump writes a consistent backup of a container into a tar archive or a datastore.
//
// It selects the volumes and implements the modes: snapshot, suspend for the end of a copy, and
// stop. The files are read with the rights of the container's root user. The caller names and
// compresses the archive and takes the lock.
package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/wait"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/node"
	"etcpve/agents/lxc/record"
	"etcpve/agents/storage/mounts"
	"etcpve/agents/storage/space"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A work is one backup.
type work struct {
	job.Job
	how     job.Backup
	at      node.Node
	program string // that plays stages
	dir     string // for stages, and for what goes along
	maps    []guest.IDMap
	volumes []guest.Volume
	form    form

	endPause func() // nil unless the backup has paused replication
}

// A form is what a backup is written as.
type form interface {
	// about takes the container's configuration, and its rules of the firewall if it has some.
	about(settings, firewall string) error

	// files reads what a stage has, once.
	files(ctx context.Context, s hold.Stage) error
}

func start(j job.Job, o job.Backup) *work {
	at := j.Guest.(node.Node)
	return &work{Job: j, how: o, at: at, program: hold.Program(), dir: filepath.Join(at.RunDir+"-backup", fmt.Sprint(j.VMID))}
}

// Write writes an archive of the container that a task is about.
func Write(ctx context.Context, j job.Job, o job.Backup, to io.Writer) error {
	w := start(j, o)
	w.form = tarred{w, to}
	return w.write(ctx)
}

func (w *work) write(ctx context.Context) (err error) {
	defer w.resumeReplication()
	if err := w.pauseReplication(ctx); err != nil {
		return err
	}
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return err
	}
	if c.Main, err = w.WithBackupDefaults(ctx, c.Main); err != nil {
		return err
	}
	running, err := w.runs(ctx)
	if err != nil {
		return err
	}
	if w.maps, err = w.idMaps(c, running); err != nil {
		return err
	}
	w.choose(c)
	if len(w.maps) > 0 {
		w.how.Exclude = slices.Concat(w.how.Exclude, patternsFor("lost+found", w.volumes...)) // it belongs to the node's root
	}
	w.checkDatasets(ctx)
	defer func() { err = errors.Join(err, w.end(context.WithoutCancel(ctx))) }()
	firewall, err := w.Read(ctx, layout.FirewallPath(w.VMID))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Join(w.dir, "root"), 0o700); err != nil {
		return err
	}
	if err := w.form.about(guest.BackupText(c), string(firewall)); err != nil {
		return err
	}
	return w.read(ctx, c, running)
}

// idMaps returns the maps by which the container's files have their owners. A change of them waits for the next start.
func (w *work) idMaps(c *guest.Config, running bool) ([]guest.IDMap, error) {
	if !running {
		return guest.IDMaps(c.Main)
	}
	r, _, err := record.Dir(w.at.RunDir).Load(w.VMID)
	if err != nil {
		return nil, err
	}
	if len(r.Config) == 0 { // its record is lost
		return guest.IDMaps(c.Main)
	}
	return guest.IDMaps(r.Section())
}

// pauseReplication keeps runs away while the container is frozen or stopped, or its own volumes are mounted.
func (w *work) pauseReplication(ctx context.Context) (err error) {
	w.endPause, err = w.PauseReplication(ctx, w.VMID)
	return err
}

func (w *work) resumeReplication() {
	if w.endPause != nil {
		w.endPause()
	}
	w.endPause = nil
}

// read chooses the mode, and reads the volumes in it.
func (w *work) read(ctx context.Context, c *guest.Config, running bool) error {
	mode := w.how.Mode
	if !running {
		mode = "stop"
	}
	w.Log.Printf("status = %s", map[bool]string{true: "running", false: "stopped"}[running])
	if mode == "snapshot" {
		if reason := w.unable(c); reason != "" {
			w.Log.Printf("mode failure - %s", reason)
			w.Log.Printf("trying 'suspend' mode instead")
			mode = "suspend"
		}
	}
	w.Log.Printf("backup mode: %s", mode)
	if running {
		r, _, err := record.Dir(w.at.RunDir).Load(w.VMID)
		if err != nil {
			return err
		}
		inEffect, err := w.WithBackupDefaults(ctx, r.Section())
		if err != nil {
			return err
		}
		if err := w.checkMounted(c.Main, inEffect, mode); err != nil {
			return err
		}
	}
	switch {
	case mode == "snapshot":
		return w.fromSnapshots(ctx)
	case mode == "suspend":
		return space.Guard(ctx, w.fromCopy) // a tmpdir that is about to be full ends only this container's backup
	case running:
		return w.fromStopped(ctx)
	}
	return w.pack(ctx, "")
}

const (
	endPoll = 50 * time.Millisecond
	endWait = time.Minute
)

// runs reports whether the container runs. One that is ending is waited for: the kernel has
// its volumes a little longer than it has processes.
func (w *work) runs(ctx context.Context) (running bool, err error) {
	for late := time.Now().Add(endWait); ; {
		running, err = w.Running(ctx, w.VMID)
		if err != nil || !running || w.at.Alive(w.VMID) {
			return running, err
		}
		if time.Now().After(late) {
			return false, errors.New("the container has stopped, but its volumes are still in use")
		}
		if err := wait.Sleep(ctx, endPoll); err != nil {
			return false, err
		}
	}
}

// choose finds the volumes that are backed up.
func (w *work) choose(c *guest.Config) {
	for _, v := range guest.BackupVolumes(w.Kind, c.Main) {
		place := v.Options["mp"]
		if v.Key == "rootfs" {
			place = "/"
		}
		if !v.Included {
			w.Log.Printf("excluding %s ('%s') from backup (%s)", v.Key, place, v.Reason)
			continue
		}
		w.Log.Printf("including mount point %s ('%s') in backup", v.Key, place)
		w.volumes = append(w.volumes, v.Volume)
	}
	w.volumes = guest.InMountOrder(w.volumes)
}

// checkDatasets keeps the snapshots of ZFS out of the backup, and reports child datasets.
func (w *work) checkDatasets(ctx context.Context) {
	for _, v := range w.volumes {
		if at, err := w.Catalog.Locate(v.Volume); err == nil && at.Config.Type == "zfspool" {
			w.how.Exclude = slices.Concat(w.how.Exclude, patternsFor(mounts.ZFSControl, v))
		}
		if err := w.Catalog.CheckNotNested(ctx, v.Volume); err != nil {
			w.how.Incomplete(fmt.Errorf("%s: %w", v.Key, err))
		}
	}
}

// patternsFor returns patterns that match a name in the root directory of each volume.
func patternsFor(name string, volumes ...guest.Volume) (patterns []string) {
	for _, v := range volumes {
		place := path.Join("/", v.Options["mp"], name)
		if strings.ContainsAny(place, `*?[\`) { // as a pattern, it would not match itself
			place = name
		}
		patterns = append(patterns, place)
	}
	return patterns
}

// give gives a directory of the node to the container's root.
func (w *work) give(dir string) error {
	uid, gid := int(guest.HostID(w.maps, "u")), int(guest.HostID(w.maps, "g"))
	return filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, uid, gid))
	})
}

// mounts are the volumes, or their snapshots, for a stage that mounts them anew.
func (w *work) mounts(ctx context.Context, snapshot string) (all []hold.Mount, err error) {
	for _, v := range w.volumes {
		path := v.Volume // of a root that is on no storage
		if !filepath.IsAbs(path) {
			path, err = w.Catalog.ActivePath(ctx, v.Volume, snapshot)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Key, err)
		}
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Key, err)
		}
		if v.Key == "rootfs" && info.IsDir() && hasNoFiles(os.DirFS(path)) {
			return nil, fmt.Errorf("rootfs: '%s' contains no files: check that %s is mounted, or restore the container", v.Volume, path)
		}
		owners, err := guest.VolumeMaps(v, w.maps)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Key, err)
		}
		options := hold.ReadOnly(snapshot != "" && !info.IsDir())
		all = append(all, hold.Mount{Key: v.Key, Source: path, Target: v.Options["mp"], Directory: info.IsDir(), Options: options, Owners: owners, ReadOnce: true})
	}
	return all, nil
}

// hasNoFiles reports whether a tree is known to have nothing but directories, such as those for mount points.
func hasNoFiles(root fs.FS) bool {
	isEmpty := true
	_ = fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error { // the function returns no error
		if name == mounts.ZFSControl && d.IsDir() {
			return fs.SkipDir
		}
		if isEmpty = err == nil && d.IsDir(); !isEmpty {
			return fs.SkipAll
		}
		return nil
	})
	return isEmpty
}

// pack archives the volumes, or their snapshots.
func (w *work) pack(ctx context.Context, snapshot string) error {
	mounts, err := w.mounts(ctx, snapshot)
	if err != nil {
		return err
	}
	stage := w.stage(mounts)
	w.checkEmptied(ctx, stage)
	return w.form.files(ctx, stage)
}

func (w *work) stage(mounts []hold.Mount) hold.Stage {
	return hold.Stage{Dir: filepath.Join(w.dir, "root"), Mounts: mounts, Maps: w.maps, Gently: w.how.Gently}
}

// fromStopped switches the container off for as long as it is read.
func (w *work) fromStopped(ctx context.Context) error {
	return w.how.Interrupt(ctx, w.stop, func(ctx context.Context) error { return w.pack(ctx, "") }, w.restart)
}

func (w *work) stop(ctx context.Context) error {
	if err := w.Keep(stoppedKey, "1"); err != nil {
		return err
	}
	w.Log.Printf("stopping guest")
	done, err := w.at.SkipLock(w.VMID, power.Stopped)
	if err != nil {
		return err
	}
	defer done()
	if err := w.at.ShutDownToRestart(ctx, w.Job, w.how.StopWait); err != nil {
		return fmt.Errorf("container did not stop: %w", err)
	}
	return nil
}

// restart unlocks the container, whose files have been read, so that it starts with what was saved meanwhile.
func (w *work) restart(ctx context.Context) error {
	w.at.EndSkipLock(w.VMID) // of a backup that has died in the shutdown
	if err := w.RemoveLock(ctx, w.VMID, guestkit.LockBackup); err != nil {
		return errors.Join(err, w.Keep(stoppedKey, ""))
	}
	err := w.StartAgain(ctx, func() error {
		w.Log.Printf("restarting guest")
		return w.at.Start(ctx, w.VMID)
	})
	if err != nil { // the backup is none the worse
		w.Log.Warnf("%s does not run again: %s", w.Name(), err)
	}
	return w.Keep(stoppedKey, "")
}
