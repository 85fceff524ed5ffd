package dump

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/qemu/live/hold"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/cfs/format/view"
)

// take takes a hold, unless the backup has it.
func (w *work) take(ctx context.Context, kind hold.Kind) error {
	if w.holds[kind] != nil {
		return nil
	}
	release, err := w.vm.Holds().Take(ctx, kind, w.VMID)
	w.holds[kind] = release
	return err
}

func (w *work) release(kinds ...hold.Kind) {
	for _, kind := range kinds {
		if release := w.holds[kind]; release != nil {
			release()
		}
		delete(w.holds, kind)
	}
}

// attach reports whether the VM runs, and tells its agent: a QEMU has to stay, or a new one must not run its guest yet.
func (w *work) attach(ctx context.Context) (running bool, err error) {
	if err := w.take(ctx, hold.Halt); err != nil {
		return false, err
	}
	unlock, err := w.Lock(ctx, w.VMID) // waits for a start or a clean-up
	if err != nil {
		return false, err
	}
	defer unlock()
	if running, err = w.Running(ctx, w.VMID); err != nil || !running {
		return false, err
	}
	if w.release(hold.Halt); w.how.Mode == "stop" { // it gets another QEMU first
		return true, nil
	}
	return true, w.take(ctx, hold.Backup)
}

// withoutRequests calls do while no request is under way in a block job of replication. Otherwise QEMU 7.2
// aborts when a node is put on a disk with an I/O thread. A run is repeated afterwards, and a mirror goes on.
func (w *work) withoutRequests(ctx context.Context, do func() error) error {
	if !slices.ContainsFunc(w.disks, func(d disk) bool { return d.pushed }) {
		return do()
	}
	record, err := replica.Read(view.Of(w.Tree), w.VMID)
	if err != nil || record.InSync() == "" {
		resume, err := replica.Turns(w.Locks).Pause(ctx, w.VMID)
		defer resume()
		if err != nil {
			return err
		}
	}
	jobs, err := blockjob.Set{Talk: w.moment.Talk}.List(ctx)
	if err != nil {
		return err
	} else if len(jobs) == 0 {
		return do()
	}
	_, err = w.vm.WhilePaused(ctx, w.VMID, w.moment.Talk, do)
	return err
}

// isFirmwareState reports whether a start may write to the disk before the guest runs.
func (d disk) isFirmwareState() bool {
	return strings.HasPrefix(d.Key, "efidisk") || strings.HasPrefix(d.Key, "tpmstate")
}

// limit returns how many bytes a second may be read of a disk; 0 for any number. A start waits for the firmware's state.
func (w *work) limit(d disk) int64 {
	if w.isStopped && d.isFirmwareState() {
		return 0
	}
	return w.how.Limit << 10
}

// eachDisk has read copy the disks, by their indexes. A stopped VM may start once its firmware's state is read.
func (w *work) eachDisk(ctx context.Context, p *progress, read func(i int) error) error {
	readAll := func(isChosen func(disk) bool) error {
		for i, d := range w.disks {
			if d.isRead || !isChosen(d) {
				continue
			}
			if err := read(i); err != nil {
				return fmt.Errorf("%s: %w", d.Key, err)
			}
			w.disks[i].isRead, p.done = true, p.done+d.Size
		}
		return nil
	}
	if w.isStopped {
		if err := readAll(disk.isFirmwareState); err != nil {
			return err
		}
		if err := w.take(ctx, hold.Backup); err != nil {
			return err
		}
	}
	return readAll(func(disk) bool { return true })
}

// errStarted interrupts the copy of a stopped VM's disk. It goes on after handOver.
var errStarted = errors.New("the VM has been started")

// hasStarted reports whether the agent has completed the start of a VM that was stopped. A failed start changes nothing for the backup.
func (w *work) hasStarted(ctx context.Context) bool {
	isRunning := func() bool { running, _ := w.Running(ctx, w.VMID); return running } // the guest waits until it is known
	if w.holds[hold.Backup] == nil || !isRunning() {
		return false
	}
	unlock, err := w.Lock(ctx, w.VMID)
	if err != nil {
		return false
	}
	defer unlock()
	return isRunning()
}

// handOver lets a VM that has been started keep the unread disks as they are, and then lets its guest run.
func (w *work) handOver(ctx context.Context) error {
	w.Log.Printf("the VM has been started: its QEMU continues the backup")
	if err := w.other.End(ctx); err != nil {
		return err
	}
	before := slices.Clone(w.disks)
	for i, d := range before {
		w.disks[i].own, w.disks[i].isUnchanged = d.isRead, false
	}
	w.isStopped = false
	disks, err := w.prepare(ctx)
	if err == nil {
		err = w.moment.Begin(ctx, disks)
	}
	if err != nil {
		return err
	}
	if status, err := w.vm.Status(ctx, w.VMID); err != nil || status == "running" {
		return errors.Join(errors.New("the guest was resumed through its monitor before its disks could be kept"), err)
	}
	for i, d := range w.disks {
		if d.Size != before[i].Size {
			return fmt.Errorf("the start of the VM has changed the size of %s", d.Key)
		}
		if !d.own && d.stamp != "" && !w.vm.Bitmaps.Backups.HasStamp(ctx, d.volume, d.stamp) {
			w.disks[i].wasChanged = true
		}
	}
	w.release(hold.Halt)
	return nil
}
