package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/move"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/hotplug/apply"
	"etcpve/agents/qemu/live/livecopy"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A live is a VM that moves while it runs.
type live struct {
	effect   cmdline.Config    // what its QEMU has
	hardware guestkit.Hardware // what its state needs
	accel    string
	pid      int // of its QEMU
	channels int // over how many connections that can send the memory
	catalog  storage.Catalog

	conntrack bool // its tracked connections move too
}

// Opens reports whether QEMU has a volume as a drive.
func (l live) Opens(key, volume string) (bool, error) {
	o, err := l.effect.Options(key, "file")
	return o["file"] == volume && !l.effect.IsIdle(key), err
}

// Check refuses to move a running VM whose disks cannot follow it.
func (l live) Check(p *move.Plan, localDisks bool) error {
	if local := localDevices(l.effect); len(local) > 0 {
		return fmt.Errorf("can't live migrate: local devices are still in use: %s", strings.Join(local, ", "))
	}
	named := move.Volumes(p.Config)
	for _, v := range l.effect.Volumes() {
		closed := func(c move.Cargo) bool { return c.Volume == v.Volume && !c.Open }
		switch {
		case v.Volume == "none" || v.Bus == "tpmstate" || l.effect.IsIdle(v.Key):
		case strings.HasSuffix(v.Volume, ".vmdk") || v.Options["format"] == "vmdk":
			return fmt.Errorf("can't live migrate '%s' (%s): QEMU cannot migrate vmdk images; move the disk with --format qcow2 or raw first", v.Volume, v.Key)
		case !named[v.Volume]:
			return fmt.Errorf("can't live migrate: '%s' (%s) is still in use but not configured any more", v.Volume, v.Key)
		case !v.IsCDROM() && slices.ContainsFunc(p.Cargo, closed): // it would be copied as if nobody wrote to it
			return fmt.Errorf("can't live migrate: '%s' is still in use as %s but not configured so any more", v.Volume, v.Key)
		}
	}
	for _, c := range p.Cargo {
		o, err := l.effect.Options(c.Key, "file")
		switch {
		case err != nil:
			return err
		case !c.Open && !c.Snapshots:
		case !localDisks:
			return fmt.Errorf("can't live migrate attached local disks without with-local-disks option ('%s')", c.Volume)
		case c.Snapshots && !c.Replicated && (c.Open || !p.IsReplicated()):
			return fmt.Errorf("online storage migration not possible if snapshot exists ('%s')", c.Volume)
		case o.Bool("snapshot", false):
			return fmt.Errorf("can't live migrate '%s': with snapshot=1, the guest's writes are not stored in its volume", c.Key)
		}
	}
	return l.checkSharedFiles(p)
}

// Written counts what the dirty bitmaps of a state have marked.
func (live) Written(ctx context.Context, j job.Job, state string) (bytes int64, err error) {
	nodes, err := bitmaps.List(ctx, (&node.Line{Node: node.Of(j), VMID: j.VMID}).Command)
	for _, n := range nodes {
		bytes += n.Written[state]
	}
	return bytes, err
}

// isPaused refuses a VM that neither runs nor is paused. One that was started paused is in
// QEMU's state prelaunch, which it keeps on the other node.
func isPaused(ctx context.Context, j job.Job) (bool, error) {
	status, err := node.Of(j).Status(ctx, j.VMID)
	if err == nil && !slices.Contains([]string{"running", "paused", "prelaunch"}, status) {
		err = fmt.Errorf("VM is %s", status)
	}
	return status != "running", err
}

// Send moves a VM while it runs. When it returns, the guest stands still here and
// waits there, the same in memory and on disk.
func (l live) Send(ctx context.Context, m *move.Move) error {
	paused, err := isPaused(ctx, m.Job)
	if err != nil {
		return err
	}
	if err := m.Ran(!paused); err != nil {
		return err
	}
	err = node.Of(m.Job).QMP(ctx, m.VMID, func(q *monitor.Monitor) error { return apply.Machine{QMP: q.Run}.RemoveStrays(ctx, l.effect) })
	if err != nil {
		return err
	}
	disks, err := blanks(ctx, m)
	if err != nil {
		return err
	}
	vm := machine(m.Job)
	if vm.Channels, err = l.wake(ctx, m, disks); err != nil {
		return err
	}
	var marks []bitmaps.Marks
	err = vm.WhileMirroring(ctx, livecopy.Mirrors{Drives: disks, Limit: m.Limit, Join: diskJoiner(m)}, func(ctx context.Context) error {
		marks = vm.ListMarks(ctx, l.effect)
		send := func(ctx context.Context, onPause func()) error { return l.sendState(ctx, m, vm, onPause) }
		return vm.SendOver(ctx, livecopy.StateLimit(m.Config, m.Limit), channelOpener(m), send)
	})
	if err != nil {
		return err
	}
	if l.conntrack {
		m.SendConnections(ctx)
	}
	rest, err := json.Marshal(afterState{Marks: vm.SaveMarks(ctx, marks)})
	if err != nil {
		return err
	}
	return m.Ask(ctx, move.Request{Ask: move.AskReady, Arrival: rest})
}

// afterState is what follows the state of a VM.
type afterState struct {
	Marks []bitmaps.Marks `json:",omitempty"`
}

// sendState keeps the replicated disks close to their copies while the memory is sent, so that little is left for the pause.
func (l live) sendState(ctx context.Context, m *move.Move, vm livecopy.End, onPause func()) error {
	stop, err := m.KeepReplicating(ctx)
	if err != nil {
		return err
	}
	defer stop()
	return vm.Send(ctx, m.Config, l.accel, m.Limit, func(ctx context.Context) error {
		onPause()
		began := time.Now()
		stop()
		err := m.Replicate(ctx)
		if err == nil && m.IsReplicated() {
			m.Log.Printf("the last replication run has added %.2f seconds to the pause", time.Since(began).Seconds())
		}
		return err
	})
}

// blanks lets the other node make volumes for what QEMU has open, and returns
// the drives that have to be filled.
func blanks(ctx context.Context, m *move.Move) (disks []string, err error) {
	for _, c := range m.Cargo {
		if !c.Open || c.Replicated {
			continue
		}
		if err := m.Blank(ctx, c); err != nil {
			return nil, err
		}
		if !c.State { // that of a TPM travels with the memory
			disks = append(disks, c.Key)
		}
	}
	slices.Sort(disks)
	return disks, nil
}

// wake starts a QEMU on the other node that has the hardware of this one. It returns over
// how many connections that takes the memory.
func (l live) wake(ctx context.Context, m *move.Move, disks []string) (channels int, err error) {
	effect := cmdline.Config{}
	for key, value := range l.effect {
		effect[key] = value
		if !guest.IsVolume(layout.QEMU, key) {
			continue
		}
		v, err := guest.ParseVolume(layout.QEMU, key, value)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", key, err)
		}
		if to := m.There(v.Volume); to != "" && to != v.Volume {
			v.Volume = to
			delete(v.Options, "format")
			effect[key] = v.String()
		}
	}
	m.Log.Printf("starting VM %d on node '%s'", m.VMID, m.Target)
	arrival, err := json.Marshal(qemu.Arrival{Config: effect, On: l.hardware, Accel: l.accel})
	if err != nil {
		return 0, err
	}
	return m.Start(ctx, move.Request{Disks: disks, Arrival: arrival, Channels: l.channels})
}

// channelOpener returns connections for the state that have reached the QEMU on the other node.
func channelOpener(m *move.Move) func(context.Context) (*tunnel.Conn, error) {
	return func(ctx context.Context) (*tunnel.Conn, error) {
		c, err := m.Join(ctx, move.AskChannel)
		if err != nil {
			return nil, err
		}
		if err := c.Receive(&struct{}{}); err != nil {
			return nil, errors.Join(err, c.Close())
		}
		return c, nil
	}
}

// diskJoiner connects QEMU with the server of disks on the other node.
func diskJoiner(m *move.Move) func(context.Context, net.Conn) error {
	return func(ctx context.Context, local net.Conn) error {
		c, err := m.Join(ctx, move.AskDisk)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Join(local)
	}
}
