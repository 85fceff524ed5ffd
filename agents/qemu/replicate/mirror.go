package replicate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/qemu/archive/blockserver"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/fleece"
	"etcpve/agents/qemu/live/hold"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs/blockjob"
)

// mirrorPrefix begins the names of the mirror jobs, and of the nodes that they write to.
const mirrorPrefix = "replicate-"

// reconnectDelay is how many seconds a write waits for an agent that has died: for ever. If it failed
// instead, QEMU would end the mirror and acknowledge the write.
const reconnectDelay = 1 << 30

type mirror struct {
	*tracker
	mirrored []*fleece.Disk
	stop     func()
}

// serveDisks answers QEMU on a socket until stop is called.
func serveDisks(vm node.Node, vmid uint32, name string, server *blockserver.Server) (socket string, stop func(), err error) {
	if socket, err = vm.PrivateFile(vmid, name); err != nil {
		return "", nil, err
	}
	_ = os.Remove(socket) // of an earlier run; Serve reports one that stays
	ctx, cancel := context.WithCancel(context.Background())
	var served sync.WaitGroup
	ready := make(chan error, 2)
	served.Go(func() { ready <- server.Serve(ctx, socket, func() { ready <- nil }) })
	stop = func() { cancel(); served.Wait() }
	if err := <-ready; err != nil {
		stop()
		return "", nil, err
	}
	return socket, stop, nil
}

func diskOf(size int64, to replica.Sink) blockserver.Disk {
	return blockserver.Disk{
		Size:  size,
		Write: func(data []byte, offset int64) error { _, err := to.WriteAt(data, offset); return err },
		Zero:  func(offset int64, size int) error { return to.ZeroAt(offset, int64(size)) },
	}
}

// Mirror starts a job for each disk that copies nothing but new writes, before QEMU acknowledges them.
func (t *tracker) Mirror(ctx context.Context, sinks map[string]replica.Sink) (replica.Mirror, error) {
	release, err := t.vm.Holds().Take(ctx, hold.Halt, t.vmid)
	if err != nil {
		return nil, err
	}
	defer release()
	m, server := &mirror{tracker: t}, &blockserver.Server{Disks: map[string]blockserver.Disk{}}
	for volume, to := range sinks {
		d := t.disks[volume]
		served := diskOf(d.Size, to)
		served.Mirrored = true
		server.Disks[d.Node], m.mirrored = served, append(m.mirrored, d)
	}
	socket, stop, err := serveDisks(t.vm, t.vmid, "mirror", server)
	if err != nil {
		return nil, err
	}
	m.stop = stop
	for _, d := range m.mirrored {
		if err := m.begin(ctx, d, socket); err != nil {
			return m, fmt.Errorf("%s: %w", d.Key, err)
		}
	}
	err = m.jobs().Await(ctx, func(p blockjob.Progress) (bool, error) { return p.Status == "ready" || p.Status == "concluded", nil }, nil)
	if err = errors.Join(err, m.Check(ctx), m.drain(ctx)); err != nil {
		return m, err
	}
	// QEMU 7.2 aborts if a node is put on a mirrored disk with an I/O thread while a write is under way.
	return m, t.whilePaused(ctx, func() error {
		for volume := range sinks {
			dir := t.scratch(volume)
			if err := errors.Join(os.MkdirAll(dir, 0o700), moment(t.talk, dir).ShowLive(ctx, *t.disks[volume])); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *mirror) begin(ctx context.Context, d *fleece.Disk, socket string) error {
	name := mirrorPrefix + d.Key
	if err := m.talk(ctx, "blockdev-add", map[string]any{
		"driver": "nbd", "node-name": name, "export": d.Node, "discard": "unmap", "reconnect-delay": reconnectDelay, "server": map[string]any{"type": "unix", "path": socket},
	}, nil); err != nil {
		return err
	}
	return m.talk(ctx, "blockdev-mirror", map[string]any{
		"job-id": name, "device": d.Node, "target": name, "sync": "none", "copy-mode": "write-blocking", "granularity": replica.BlockSize, "auto-dismiss": false,
	}, nil)
}

func (m *mirror) jobs() blockjob.Set { return blockjob.Set{Prefix: mirrorPrefix, Talk: m.talk} }

func (m *mirror) transaction(ctx context.Context, actions ...map[string]any) error {
	return m.talk(ctx, "transaction", map[string]any{"actions": append([]map[string]any{}, actions...)}, nil)
}

// drain waits for the writes that are under way, as QEMU does before any transaction.
func (m *mirror) drain(ctx context.Context) error { return m.transaction(ctx) }

// Check takes a monitor that does not answer for no failure: another client may be using it.
func (m *mirror) Check(ctx context.Context) error {
	all, err := m.jobs().List(ctx)
	if running, e := m.vm.Running(ctx, m.vmid); e == nil && !running {
		return replica.ErrGuestEnded
	} else if err != nil {
		return nil
	}
	for _, p := range all {
		if p.Status == "concluded" || p.Status == "aborting" {
			return fmt.Errorf("QEMU has ended the mirror of %s: %s", m.jobs().Name(p), p.Error)
		}
	}
	if len(all) < len(m.mirrored) {
		return errors.New("QEMU has ended the mirror of a disk")
	}
	return nil
}

// recent is the bitmap of what is written while a mark is trimmed.
const recent = "replicate-recent"

func (m *mirror) Trim(ctx context.Context, mark string, isIntact func() bool) error {
	var actions []map[string]any
	for _, d := range m.mirrored {
		own := map[string]any{"node": d.Node, "name": recent}
		remove := func() { _ = m.talk(context.WithoutCancel(ctx), "block-dirty-bitmap-remove", own, nil) } // if it exists
		remove()
		defer remove()
		if err := bitmaps.Add(ctx, m.talk, d.Node, recent, d.Size); err != nil {
			return err
		}
		actions = append(actions, map[string]any{"type": "block-dirty-bitmap-clear", "data": map[string]any{"node": d.Node, "name": mark}},
			map[string]any{"type": "block-dirty-bitmap-merge", "data": map[string]any{"node": d.Node, "target": mark, "bitmaps": []string{recent}}})
	}
	if err := m.drain(ctx); err != nil {
		return err
	}
	all, err := m.jobs().List(ctx)
	for _, p := range all {
		if p.Status != "ready" && p.Status != "standby" {
			return nil // Check reports it
		}
	}
	if err != nil || len(all) < len(m.mirrored) || !isIntact() {
		return err
	}
	return m.transaction(ctx, actions...)
}

func (m *mirror) Close() { m.stop() }

// EndMirror ends the mirror jobs of a VM. orphans has, by key, the sizes of the disks whose agent is gone:
// their writes are acknowledged meanwhile, because QEMU may be waiting for them and not answer its monitor.
func EndMirror(ctx context.Context, j job.Job, orphans map[string]int64) error {
	vm := node.Of(j)
	if running, err := vm.Running(ctx, j.VMID); err != nil || !running {
		return err
	}
	if len(orphans) > 0 {
		server := &blockserver.Server{Disks: map[string]blockserver.Disk{}}
		for key, size := range orphans {
			server.Disks[cmdline.NodeName(key)] = blockserver.Disk{Size: size, Write: func([]byte, int64) error { return nil }}
		}
		_, stop, err := serveDisks(vm, j.VMID, "mirror", server)
		if err != nil {
			return err
		}
		defer stop()
	}
	jobs := blockjob.Set{Prefix: mirrorPrefix, Talk: (&node.Line{Node: vm, VMID: j.VMID}).Command}
	if err := endJobs(ctx, jobs); err != nil {
		return err
	}
	refusals, err := jobs.Close(ctx)
	return errors.Join(append(refusals, err)...)
}

// endJobs lets each mirror job finish the writes that are under way, and dismisses it. A forced cancel,
// which is also any cancel before the job is ready, corrupts the heap of QEMU 7.2 if it meets such a write.
func endJobs(ctx context.Context, jobs blockjob.Set) error {
	asked := map[string]bool{}
	err := jobs.Await(ctx, func(p blockjob.Progress) (bool, error) {
		if !asked[p.ID] && (p.Status == "ready" || p.Status == "standby") {
			asked[p.ID] = jobs.Talk(ctx, "block-job-cancel", map[string]any{"device": p.ID}, nil) == nil
		}
		return p.Status == "concluded", nil
	}, nil)
	if err != nil {
		return err
	}
	return jobs.Cancel(ctx)
}
