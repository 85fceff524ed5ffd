package qemu

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
)

// commandTimeout is how long a QEMU may take to answer; one that takes longer
// counts as unresponsive.
const commandTimeout = 5 * time.Second

// slowCommands allocate memory, or open or flush disks, which takes long on a busy node. QEMU
// completes a command that has timed out, so the agent would undo a change that has worked.
var slowCommands = []string{"object-add", "object-del", "device_add", "device_del", "blockdev-add", "blockdev-del", "stop", "cont"}

// timeoutOf returns how long QEMU may take to carry out a command.
func timeoutOf(command string) time.Duration {
	if slices.Contains(slowCommands, command) {
		return time.Minute
	}
	return commandTimeout
}

// A connection is the monitor connection to one running VM, and the events that it has reported.
type connection struct {
	agent *Agent
	vmid  uint32

	mu      sync.Mutex // guards the fields below
	mon     *monitor.Monitor
	heard   chan struct{}        // closed when all events of mon are noted
	asked   map[string]time.Time // when the guest was asked to give a device up
	ended   string               // why QEMU said that it would end
	dialing sync.Mutex           // one connection at a time; taken before mu
}

func (a *Agent) guest(vmid uint32) *connection {
	a.mu.Lock()
	defer a.mu.Unlock()
	g := a.guests[vmid]
	if g == nil {
		g = &connection{agent: a, vmid: vmid, asked: map[string]time.Time{}}
		a.guests[vmid] = g
	}
	return g
}

// drop lets go of a VM that has ended.
func (a *Agent) drop(vmid uint32) {
	a.mu.Lock()
	g := a.guests[vmid]
	delete(a.guests, vmid)
	a.mu.Unlock()
	if g != nil {
		g.disconnect()
	}
}

// lastWords tells why a QEMU that is gone said that it would end.
func (a *Agent) lastWords(vmid uint32) string {
	g := a.guest(vmid)
	g.mu.Lock()
	heard := g.heard
	g.mu.Unlock()
	if heard != nil {
		select {
		case <-heard:
		case <-time.After(2 * time.Second): // a child of QEMU may have the socket
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ended
}

// connect returns the connection to the VM, making it first if need be. The
// agent has a socket of its own, so that the other one is free for tools.
func (g *connection) connect(ctx context.Context) (*monitor.Monitor, error) {
	g.dialing.Lock()
	defer g.dialing.Unlock()
	if m := g.monitor(); m != nil {
		return m, nil
	}
	m, err := monitor.Dial(ctx, cmdline.RunFile(g.agent.RunDir, g.vmid, "qmp-event"))
	if err != nil {
		return nil, err
	}
	if checker := g.agent.Readiness; checker != nil {
		m.CheckDisks = func(ctx context.Context) error { return g.agent.records().CheckStorages(ctx, checker.Catalog, g.vmid) }
	}
	heard := make(chan struct{})
	g.mu.Lock()
	g.mon, g.heard = m, heard
	g.mu.Unlock()
	g.agent.wg.Go(func() { g.listen(m, heard) })
	return m, nil
}

func (g *connection) monitor() *monitor.Monitor {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mon == nil {
		return nil
	}
	select {
	case <-g.mon.Done():
		return nil
	default:
		return g.mon
	}
}

func (g *connection) disconnect() {
	g.dialing.Lock()
	defer g.dialing.Unlock()
	if m := g.monitor(); m != nil {
		m.Close()
	}
}

// telling are the events after which a VM is looked at anew.
var telling = map[string]bool{
	"SHUTDOWN": true, "STOP": true, "RESUME": true, "RESET": true, "DEVICE_DELETED": true, "DEVICE_TRAY_MOVED": true,
	"BLOCK_IO_ERROR": true, "GUEST_PANICKED": true, "SUSPEND": true, "WAKEUP": true, "BALLOON_CHANGE": false,
}

// listen turns events into keys until the connection ends, which is one more.
func (g *connection) listen(m *monitor.Monitor, heard chan<- struct{}) {
	for e := range m.Events() {
		g.note(e)
		if telling[e.Event] {
			g.wake()
		}
	}
	close(heard)
	g.wake()
}

// wake asks for a run. When nobody listens, the next resync sees to it.
func (g *connection) wake() {
	select {
	case g.agent.events <- strconv.FormatUint(uint64(g.vmid), 10):
	case <-time.After(time.Second):
	}
}

func (g *connection) note(e monitor.Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch e.Event {
	case "SHUTDOWN":
		reason, _ := e.Data["reason"].(string)
		if guest, _ := e.Data["guest"].(bool); !guest {
			g.ended = reason
		}
	case "RESET":
		clear(g.asked) // what it was asked for before is forgotten
	case "DEVICE_DELETED":
		id, _ := e.Data["device"].(string)
		delete(g.asked, id)
	}
	g.agent.Log.Debug("QEMU event", "vmid", g.vmid, "event", e.Event, "data", e.Data)
}

func (g *connection) release(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.asked[id] = time.Now()
}

// askAgain is after how long a guest is asked for a device once more: it may
// have booted a system since that listens.
const askAgain = 2 * time.Minute

func (g *connection) releasing() map[string]bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	asked := map[string]bool{}
	for id, when := range g.asked {
		if time.Since(when) < askAgain {
			asked[id] = true
		}
	}
	return asked
}
