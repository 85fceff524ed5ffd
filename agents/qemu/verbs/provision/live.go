package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/archive/blockserver"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/machine/qdev"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/agents/qemu/verbs/disks"
	"etcpve/agents/storage/image"
	"etcpve/agents/storage/space"
	"etcpve/cfs/format/guest"
)

// liveKey is where a task notes, before the VM is in effect, that it runs on its backup: from
// then on the restore is not undone, but brought to its end.
const liveKey = "live"

// streams begins the names of the block jobs that copy the backup.
const streams = "restore-"

// away is how many seconds a VM waits for an agent that comes back.
const away = 3600

// restoreLive makes a VM whose disks stand on those of the backup, and lets it run while
// they are copied.
func (j Work) restoreLive(ctx context.Context) error {
	s, err := j.openSource(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	if c, _ := guest.Parse(j.Kind, j.VMID, s.configs[archivedConfig]); c.Main.Bool(j.Kind, "template") {
		return errors.New("live-restore: the backup is of a template, which cannot run")
	}
	if err := j.Claim(ctx); err != nil {
		return err
	}
	if err := j.standOn(ctx, s); err != nil {
		return errors.Join(fmt.Errorf("unable to restore VM %d - %w", j.VMID, err), j.UndoReplace(context.WithoutCancel(ctx)), j.removeScratchFiles())
	}
	return j.catchUp(ctx, s, true)
}

// standOn makes the disks, and puts the VM into effect.
func (j Work) standOn(ctx context.Context, s *source) error {
	sizes := map[string]int64{}
	for name, disk := range s.disks {
		sizes[name] = disk.Size
	}
	files, err := j.checkBackup(ctx, s.configs, slices.Sorted(maps.Keys(s.disks)))
	if err == nil {
		err = j.makeRoom(ctx, files.Config, sizes)
	}
	if err != nil {
		return err
	}
	text, volumes := files.Config, map[string]string{}
	for _, d := range guest.BackupDrives(text) {
		disk := s.disks[d.Device]
		small := d.Key == "efidisk0" || d.Key == "tpmstate0"     // which is read before QEMU runs
		volume, err := j.restoreVolume(ctx, d, disk.Size, false) // it is kept if the restore fails
		if err == nil {
			volumes[d.Key] = volume
			if small {
				err = j.copyWhole(ctx, volume, disk)
			} else {
				volumes[d.Key], err = j.standOnDisk(ctx, volume, d)
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", d.Key, err)
		}
	}
	if err := j.restoreCloudInit(ctx, text, volumes); err != nil {
		return err
	}
	if err := j.saveReplaced(ctx); err != nil {
		return err
	}
	if err := j.Keep(liveKey, "1"); err != nil {
		return err
	}
	return j.putIntoEffect(ctx, files, volumes, guestkit.LockCreate)
}

// copyWhole fills a volume with all of a disk.
func (j Work) copyWhole(ctx context.Context, volume string, disk blockserver.Disk) error {
	t, err := j.open(ctx, volume)
	if err != nil {
		return err
	}
	content := make([]byte, disk.Size) // of a MB at most
	if _, err = disk.Content.ReadAt(content, 0); err == nil || errors.Is(err, io.EOF) {
		_, err = t.WriteAt(content, 0)
	}
	return errors.Join(err, t.Close())
}

// socket is where the VM finds the backup. Files that begin with the VMID go when it starts.
func (j Work) socket() string { return filepath.Join(j.VM.RunDir, image.RestoreSocket(j.VMID)) }

// linkSocket makes that a link into a directory of its own, and returns where to listen. A confined
// QEMU is given the directory, and so also reaches the socket of the next agent.
func (j Work) linkSocket() (target string, err error) {
	target = filepath.Join(j.socket()+".d", "disks")
	for _, old := range []string{j.socket(), target} {
		if err := os.Remove(old); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	return target, errors.Join(os.MkdirAll(filepath.Dir(target), 0o700), os.Symlink(target, j.socket()))
}

// standOnDisk makes an image anew that shows a disk of the backup until it is written to.
// It returns what the VM starts on: the volume, or its overlay.
func (j Work) standOnDisk(ctx context.Context, volume string, d guest.BackupDrive) (string, error) {
	b, err := j.Catalog.Blockdev(volume, "")
	if err != nil {
		return "", err
	}
	size, err := j.Catalog.Size(ctx, volume) // which its storage may have rounded up
	if err != nil {
		return "", err
	}
	if b.Format != "qcow2" || b.Path == "" || b.Device() {
		if volume, err = j.newOverlay(d.Key, volume); err != nil {
			return "", err
		}
		b.Path = volume
	}
	below := "json:" + qdev.JSON(map[string]any{"driver": "raw", "file": map[string]any{
		"driver": "nbd", "export": d.Device, "reconnect-delay": away, "server": map[string]any{"type": "unix", "path": j.socket()},
	}})
	argv := []string{"qemu-img", "create", "-q", "-u", "-f", "qcow2", "-F", "raw", "-b", below, b.Path, fmt.Sprint((size + 511) &^ 511)}
	_, err = host.System{}.Run(ctx, host.Command{Argv: argv})
	return volume, err
}

// catchUp lets the VM run, if it is to begin, and copies what is in the backup only. That
// may be the work of a second agent: the VM has waited for it, or was switched off.
func (j Work) catchUp(ctx context.Context, s *source, begins bool) (err error) {
	socket, err := j.linkSocket()
	if err != nil {
		return err
	}
	defer j.Log.RepairOnFailure(false) // the repair would resume a restore that was given up
	defer func() {
		if !errors.Is(err, task.ErrUnfinished) {
			err = errors.Join(err, os.Remove(j.socket()), os.RemoveAll(filepath.Dir(socket)))
		}
	}()
	serving, stop := context.WithCancel(ctx)
	ready, ended := make(chan struct{}), make(chan error, 1)
	server := &blockserver.Server{Disks: s.disks}
	go func() { ended <- server.Serve(serving, socket, func() { close(ready) }) }()
	defer func() { stop(); err = errors.Join(err, <-ended) }()
	select {
	case <-ready:
	case err := <-ended:
		ended <- nil
		return err
	}
	if begins {
		if err := j.startLocked(ctx); err != nil {
			return errors.Join(fmt.Errorf("unable to restore VM %d - %w", j.VMID, err), j.undoLive(context.WithoutCancel(ctx)))
		}
	}
	err = j.copyBelow(ctx)
	switch {
	case err != nil && space.Exhausted(ctx) != nil: // a repair would go on filling the pool
		return j.giveUpLive(context.WithoutCancel(ctx), space.Exhausted(ctx))
	case ctx.Err() != nil:
		return fmt.Errorf("the VM keeps running, and copying its disks will continue: %w: %w", task.ErrUnfinished, ctx.Err())
	case err != nil:
		return j.giveUpLive(ctx, errors.Join(server.Err(), err))
	}
	j.ChangeSeries(ctx)
	if err := j.removeScratchFiles(); err != nil {
		j.Log.Warnf("could not remove the temporary files of the restore: %s", err)
	}
	return errors.Join(j.RemoveLock(ctx, j.VMID, guestkit.LockCreate), j.FreeReplaced(ctx))
}

// startLocked lets the VM run, which nobody else may touch yet.
func (j Work) startLocked(ctx context.Context) error {
	undo, err := j.VM.SkipLock(j.VMID, power.StartTimeout)
	if err != nil {
		return err
	}
	began := time.Now()
	if err = j.RequestHAState(ctx, "started"); err == nil {
		err = j.Guest.Start(ctx, j.VMID)
	}
	if err = errors.Join(err, undo()); err == nil {
		j.Log.Printf("VM %d is running after %.1f s; its disks are restored in the background", j.VMID, time.Since(began).Seconds())
		j.Log.Printf("from now on the restore continues even if this task is stopped")
	}
	return err
}

// copyBelow copies what lies below the VM's disks into them: QEMU does, or qemu-img for a VM
// that is off.
func (j Work) copyBelow(ctx context.Context) error {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	made, err := j.Made()
	if err != nil {
		return err
	}
	volumes := map[string]string{}
	for _, v := range guest.Volumes(c.Kind, c.Main) {
		if slices.Contains(made, v.Volume) && !v.IsCDROM() && v.Key != "efidisk0" && v.Key != "tpmstate0" {
			volumes[v.Key] = v.Volume
		}
	}
	for _, o := range j.overlays() {
		delete(volumes, o.key)
		if err := j.merge(ctx, o); err != nil {
			return fmt.Errorf("%s: %w", o.key, err)
		}
	}
	running, err := j.Running(ctx, j.VMID)
	if err == nil && running {
		if err = j.stream(ctx, volumes); err == nil {
			return nil
		}
		if hasEnded, e := j.VM.HasEnded(ctx, j.VMID); !hasEnded {
			return errors.Join(err, e)
		}
	}
	j.Log.Printf("VM %d has stopped: copying the rest of its disks", j.VMID)
	for _, key := range slices.Sorted(maps.Keys(volumes)) {
		b, err := j.Catalog.Blockdev(volumes[key], "")
		if err == nil {
			_, err = host.System{}.Run(ctx, host.Command{Argv: []string{"qemu-img", "rebase", "-f", "qcow2", "-b", "", b.Path}, Confine: b.Files().With()})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// stream has QEMU copy what lies below disks, and waits for it.
func (j Work) stream(ctx context.Context, volumes map[string]string) error {
	set := blockjob.Set{Prefix: streams, Talk: func(ctx context.Context, command string, args map[string]any, result any) error {
		return j.VM.Command(ctx, j.VMID, command, args, result)
	}}
	begun, err := set.List(ctx) // by an agent that has ended
	if err != nil {
		return err
	}
	limit := j.Limit(ctx, "restore", slices.Collect(maps.Values(volumes))...)
	err = j.VM.QMP(ctx, j.VMID, func(m *monitor.Monitor) error {
		for key, volume := range volumes {
			if slices.ContainsFunc(begun, func(p blockjob.Progress) bool { return p.ID == streams+key }) {
				continue
			}
			node, err := disks.Disks{Jobs: j.Copies}.Format(ctx, m, cmdline.NodeName(key), volume)
			if err == nil {
				err = m.Run(ctx, "block-stream", map[string]any{"job-id": streams + key, "device": node, "speed": limit << 10, "auto-dismiss": false}, nil)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = set.Await(ctx, func(p blockjob.Progress) (bool, error) {
		if p.Error != "" {
			return false, fmt.Errorf("%s: %s", set.Name(p), p.Error)
		}
		return p.Status == "concluded", nil
	}, j.Log.Printf)
	if err != nil {
		return err
	}
	return set.Cancel(ctx)
}

// RepairRestore undoes what a dead agent began, or finishes it if the other VM is in effect
// already.
func (j Work) RepairRestore(ctx context.Context) error {
	if done, err := j.repairLive(ctx); done || err != nil {
		return err
	}
	return errors.Join(j.removeScratchFiles(), j.RepairReplace(ctx))
}

// repairLive brings a live restore to its end whose agent has died, if it had come to that.
func (j Work) repairLive(ctx context.Context) (done bool, err error) {
	if j.Text(liveKey) == "" {
		return false, nil
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return false, job.Gone(err)
	}
	made, err := j.Made()
	inEffect := job.VolumesOf(c)
	onOverlay := slices.ContainsFunc(j.overlays(), func(o overlay) bool { _, inUse := o.drive(c); return inUse })
	if err != nil || !onOverlay && !slices.ContainsFunc(made, func(volume string) bool { return inEffect[volume] }) {
		return false, err
	}
	if c.Main.Get("lock") != guestkit.LockCreate {
		return true, nil
	}
	s, err := j.openSource(ctx)
	if err != nil {
		return true, err
	}
	defer s.close()
	j.Log.Printf("resuming the restore of the disks")
	if err := j.catchUp(ctx, s, false); err != nil {
		return true, err
	}
	j.Log.Printf("VM %d is completely restored, in spite of the interruption", j.VMID)
	return true, nil
}
