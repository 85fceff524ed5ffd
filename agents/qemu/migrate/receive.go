package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/move"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/livecopy"
	"etcpve/agents/qemu/live/state"
)

// arrivals are QEMUs that wait for a VM.
type arrivals struct{ Receiver }

// Start starts a QEMU that waits for the state of the VM, and serves the disks
// that come before it.
func (a arrivals) Start(ctx context.Context, j job.Job, q move.Request) (channels int, err error) {
	var v qemu.Arrival
	if err := json.Unmarshal(q.Arrival, &v); err != nil {
		return 0, fmt.Errorf("the source node has sent invalid parameters for the incoming VM: %w", err)
	}
	v.VMID, v.CopiesDisks = j.VMID, len(q.Disks) > 0
	if err := a.Receive(ctx, v); err != nil {
		return 0, err
	}
	vm := machine(j)
	vm.Channels = min(q.Channels, livecopy.MostChannels())
	drives := map[string]int64{}
	for _, key := range q.Disks {
		drives[key] = 0 // the source writes only as much as it has
	}
	return vm.Channels, vm.Open(ctx, v.Config, drives)
}

// Join connects the other node with a socket of QEMU.
func (arrivals) Join(ctx context.Context, j job.Job, c *tunnel.Conn, ask string) error {
	vm, channel := machine(j), livecopy.Memory
	if ask == move.AskDisk {
		channel = livecopy.Disks
	}
	local, release, err := vm.Connect(ctx, channel)
	if err != nil {
		return err
	}
	defer release()
	if ask == move.AskDisk {
		return c.Join(local)
	}
	livecopy.EnlargeBuffer(local)
	if err = c.Send(struct{}{}); err == nil {
		err = c.Deliver(stateConn{local, state.WithoutPrivateSection(local)})
	}
	if err != nil {
		return vm.ExplainExit(ctx, err)
	}
	return nil
}

// A stateConn is a connection to QEMU whose writes pass a filter.
type stateConn struct {
	*net.UnixConn
	filter io.Writer
}

func (c stateConn) Write(p []byte) (int, error) { return c.filter.Write(p) }

// Loaded fails unless QEMU has the state, and gives it the dirty bitmaps that follow that.
func (arrivals) Loaded(ctx context.Context, j job.Job, q move.Request) error {
	if err := machine(j).Loaded(ctx); err != nil {
		return err
	}
	var rest afterState
	if json.Unmarshal(q.Arrival, &rest) == nil { // else there are none
		machine(j).RestoreMarks(ctx, rest.Marks)
	}
	return nil
}

// TakeDisks activates the disks of a VM after its hand-over.
func (arrivals) TakeDisks(ctx context.Context, j job.Job) error { return machine(j).TakeDisks(ctx) }
