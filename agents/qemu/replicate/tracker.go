// Package replicate implements the VM-specific parts of replication: dirty bitmaps that tell what a
// guest has written, a point-in-time view of its disks, and access to images that are not raw.
package replicate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/qemu/archive/blockserver"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/fleece"
	"etcpve/agents/qemu/live/hold"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/snapshot"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/cfs/format/guest"
)

type tracker struct {
	vm      node.Node
	vmid    uint32
	freezes bool // the guest's file systems are frozen for a moment, if it has an agent
	talk    bitmaps.Talk
	scratch func(volume string) string
	say     func(format string, args ...any)
	disks   map[string]*fleece.Disk // by volume
}

// Track returns a running VM as the source of a replication run. scratch returns the directory for
// the old data of the blocks that the guest overwrites meanwhile.
func Track(j job.Job, freezes bool, scratch func(volume string) string, say func(format string, args ...any)) replica.Tracker {
	vm := node.Of(j)
	return &tracker{vm: vm, vmid: j.VMID, freezes: freezes, talk: (&node.Line{Node: vm, VMID: j.VMID}).Command, scratch: scratch, say: say, disks: map[string]*fleece.Disk{}}
}

// PID returns the process of a running VM.
func PID(j job.Job) int {
	p, _, _ := node.Of(j).Process(j.VMID) // it is only logged
	return p.PID
}

func (t *tracker) Volumes(ctx context.Context) (map[string]replica.Tracked, error) {
	r, _, err := t.vm.Record(t.vmid)
	if err != nil {
		return nil, err
	}
	nodes, err := bitmaps.List(ctx, t.talk)
	all := map[string]replica.Tracked{}
	for volume, key := range bitmaps.Drives(r.Config) {
		name := cmdline.NodeName(key)
		if tracked, ok := nodes[name]; ok {
			all[volume], t.disks[volume] = tracked, &fleece.Disk{Key: key, Node: name, Size: tracked.Size}
		} else if err == nil {
			err = fmt.Errorf("%s: QEMU does not have '%s' as a block device that can be replicated", key, volume)
		}
	}
	return all, err
}

func (t *tracker) SetMark(ctx context.Context, volume, name string, on bool) error {
	if on {
		return bitmaps.Add(ctx, t.talk, t.disks[volume].Node, name, t.disks[volume].Size)
	}
	return t.talk(ctx, "block-dirty-bitmap-remove", map[string]any{"node": t.disks[volume].Node, "name": name}, nil)
}

// frozenFile exists in the VM's run directory while a run may have its file systems frozen.
func frozenFile(vm node.Node, vmid uint32) string { return cmdline.RunFile(vm.RunDir, vmid, "frozen") }

// moment returns replication's point-in-time image of a VM, which keeps old data in dir.
func moment(talk bitmaps.Talk, dir string) fleece.Moment {
	return fleece.Moment{Talk: talk, Dir: dir, ForReplication: true}
}

func (t *tracker) Hold(ctx context.Context, volumes []string, pause bool, before func() error) error {
	release, err := t.vm.Holds().Take(ctx, hold.Halt, t.vmid)
	if err != nil {
		return err
	}
	defer release()
	var disks []*fleece.Disk
	for _, volume := range volumes {
		m := moment(t.talk, t.scratch(volume))
		disks = append(disks, t.disks[volume])
		if err := errors.Join(os.MkdirAll(m.Dir, 0o700), m.Prepare(ctx, disks[len(disks)-1:])); err != nil {
			return err
		}
	}
	if err := t.freeze(ctx); err != nil {
		return err
	}
	begin := func() error {
		if err := before(); err != nil || len(disks) == 0 {
			return err
		}
		return moment(t.talk, "").Begin(ctx, disks)
	}
	if pause {
		err = t.whilePaused(ctx, begin)
	} else {
		err = begin()
	}
	return errors.Join(err, thaw(context.WithoutCancel(ctx), t.vm, t.vmid))
}

func (t *tracker) whilePaused(ctx context.Context, do func() error) error {
	paused, err := t.vm.WhilePaused(ctx, t.vmid, t.talk, do)
	if paused > 0 {
		t.say("the guest was paused for %.2f seconds", paused.Seconds())
	}
	return err
}

// freeze has the guest agent flush and freeze the file systems, if the VM has one.
func (t *tracker) freeze(ctx context.Context) error {
	if !t.freezes {
		return nil
	}
	r, _, err := t.vm.Record(t.vmid)
	if err != nil || !agentchannel.Freezes(r.Config["agent"]) {
		return err
	}
	if status, err := t.vm.Status(ctx, t.vmid); err != nil || status != "running" {
		return err
	}
	var migration struct{ Status string }
	if err := t.talk(ctx, "query-migrate", nil, &migration); err != nil || migration.Status == "setup" || migration.Status == "active" {
		return err // the guest could stop for the hand-over before it is thawed
	}
	if err := os.WriteFile(frozenFile(t.vm, t.vmid), nil, 0o600); err != nil {
		return err
	}
	t.say("freeze guest filesystem")
	if err := t.vm.Freeze(ctx, t.vmid, false); err != nil {
		t.say("the guest's file systems are not frozen, so the copy is as after a power failure: %s", err)
	}
	return nil
}

func thaw(ctx context.Context, vm node.Node, vmid uint32) error {
	if _, err := os.Stat(frozenFile(vm, vmid)); err != nil {
		return nil
	}
	_ = vm.Freeze(ctx, vmid, true) // it fails for a guest whose agent did not answer the freeze either
	return os.Remove(frozenFile(vm, vmid))
}

// Release lets go of the moment that a run has held, also one whose process has died.
func Release(ctx context.Context, j job.Job) error {
	vm := node.Of(j)
	if running, err := vm.Running(ctx, j.VMID); err != nil || !running {
		_ = os.Remove(frozenFile(vm, j.VMID)) // if there is one
		return err
	}
	talk := (&node.Line{Node: vm, VMID: j.VMID}).Command
	err := errors.Join(thaw(ctx, vm, j.VMID), moment(talk, "").End(ctx))
	status, _ := vm.Status(ctx, j.VMID)
	switch {
	case status == "stopped":
		return nil
	case status == monitor.StatusIOError && err == nil: // the old data of a block had no room; the write is repeated now
		return talk(ctx, "cont", nil, nil)
	}
	return err
}

// DeleteSnapshot deletes a snapshot of a volume that a running VM has open, if QEMU has to do that.
func DeleteSnapshot(ctx context.Context, j job.Job, volume, name string) (done bool, err error) {
	if running, err := j.Running(ctx, j.VMID); err != nil || !running {
		return false, err
	}
	return snapshot.Of(j).Live.Delete(ctx, guest.Volume{Volume: volume}, name)
}

// Read has QEMU write the disk to the agent. That also works for a disk with an I/O thread, whose
// NBD export makes QEMU 7.2 abort.
func (t *tracker) Read(ctx context.Context, volume, since string, to replica.Sink) error {
	d, m := *t.disks[volume], moment(t.talk, t.scratch(volume))
	if since != "" {
		if fine, err := onlyWritten(ctx, m, d, since, to); err == nil {
			to = fine
		} else {
			t.say("%s: sending whole blocks, because its bitmap cannot be read: %s", d.Key, err)
		}
	}
	server := &blockserver.Server{Disks: map[string]blockserver.Disk{d.Node: diskOf(d.Size, to)}}
	socket, stop, err := serveDisks(t.vm, t.vmid, "replicate", server)
	if err != nil {
		return err
	}
	defer stop()
	err = m.PushSince(ctx, d, since, replica.BlockSize, socket, t.watch(ctx, m.Dir))
	if cause := server.Err(); cause != nil {
		return cause
	}
	if err == nil {
		err = m.Whole(ctx)
	}
	if err != nil && strings.Contains(err.Error(), "tmpdir") {
		err = errors.New(strings.TrimSuffix(err.Error(), ": set a tmpdir with more free space"))
	}
	return err
}

// watch ends a run for which the guest has to wait: QEMU pauses a guest if the old data of a block has no room.
func (t *tracker) watch(ctx context.Context, dir string) func(int64) error {
	last := time.Now()
	return func(int64) error {
		if time.Since(last) < 250*time.Millisecond {
			return nil
		}
		last = time.Now()
		if status, err := t.vm.Status(ctx, t.vmid); err == nil && status == monitor.StatusIOError {
			return fmt.Errorf("the guest is paused for lack of space, in %s or on its own storage", dir)
		}
		return nil
	}
}
