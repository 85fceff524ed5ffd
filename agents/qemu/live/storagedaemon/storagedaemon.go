// Package storagedaemon starts, controls and stops qemu-storage-daemon, which opens volumes without
// a guest. The process ends with its agent. The caller must make sure that no guest has the volumes
// open.
package storagedaemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/storage"
)

const (
	timeout = time.Minute // for volumes to be opened, and closed
	poll    = 20 * time.Millisecond

	killWait = 10 * time.Second // for a killed daemon to exit; on a hung storage it cannot
)

// A Daemon is known by the socket that takes its commands. It keeps its connection, because the
// daemon of QEMU 7.2 can crash when a client connects right after another one has left.
type Daemon struct {
	Control string
	Exports string // the socket of the NBD server that its arguments start, if they do

	mu      sync.Mutex
	monitor *monitor.Monitor // nil before the first command
}

// connect returns the connection to the daemon, and opens one if there is none or it has ended.
func (d *Daemon) connect(ctx context.Context) (m *monitor.Monitor, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.monitor == nil || d.monitor.IsClosed() {
		d.monitor, err = monitor.Dial(ctx, d.Control)
	}
	return d.monitor, err
}

// Disconnect frees the socket, which serves one client at a time. The daemon keeps running.
func (d *Daemon) Disconnect() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.monitor != nil {
		d.monitor.Close()
	}
}

// removeSockets removes what a daemon has left: being confined, it cannot do that itself.
func (d *Daemon) removeSockets() error {
	for _, socket := range []string{d.Control, d.Exports} {
		if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Start starts a daemon with more arguments, which ends with ctx. It returns when all
// that they name is open. It is confined to the files, and may listen beside its control socket.
func (d *Daemon) Start(ctx context.Context, files confine.Files, args ...string) error {
	if err := d.removeSockets(); err != nil {
		return err
	}
	files.Listen = []string{filepath.Dir(d.Control)}
	// With wait=on the daemon accepts its first client before it sets up the monitor. A client that connects
	// during the set-up makes the monitor of QEMU 7.2 hang, greet twice or garble commands.
	argv := slices.Concat([]string{"qemu-storage-daemon"}, args,
		[]string{"--chardev", "socket,id=control,server=on,wait=on,path=" + Escape(d.Control), "--monitor", "chardev=control"})
	ended := make(chan error, 1)
	ctx, kill := context.WithCancel(ctx)
	go func() {
		defer kill()
		_, err := host.System{}.Run(ctx, host.Command{Argv: argv, Confine: &files})
		ended <- err
	}()
	err := d.connectWhenListening(ctx)
	if err == nil {
		return nil
	}
	kill()
	select {
	case exit := <-ended:
		if !errors.Is(exit, context.Canceled) {
			return errors.Join(errors.New("qemu-storage-daemon has exited"), exit)
		}
	case <-time.After(killWait):
	}
	return fmt.Errorf("qemu-storage-daemon: %w", err)
}

// connectWhenListening waits for the control socket, which the daemon creates after it has opened its volumes.
func (d *Daemon) connectWhenListening(ctx context.Context) error {
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		if _, err := d.connect(ctx); !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		if err := wait.Sleep(ctx, poll); err != nil {
			return err
		}
	}
	return fmt.Errorf("the volumes were not opened within %s", timeout)
}

// Talk runs one command.
func (d *Daemon) Talk(ctx context.Context, command string, args map[string]any, result any) error {
	m, err := d.connect(ctx)
	if err != nil {
		return err
	}
	if args == nil {
		return m.Run(ctx, command, nil, result)
	}
	return m.Run(ctx, command, args, result)
}

// End ends a daemon, if there is one, when it has written all.
func (d *Daemon) End(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer d.Disconnect()
	for {
		m, err := d.connect(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("qemu-storage-daemon: %w", ctx.Err())
		}
		if err != nil {
			return d.removeSockets() // nobody listens there any more
		}
		if err := m.Run(ctx, "quit", nil, nil); err != nil && !errors.Is(err, monitor.ErrClosed) {
			return fmt.Errorf("qemu-storage-daemon: %w", err)
		}
		select {
		case <-m.Done(): // the daemon closes its volumes before its monitor
		case <-ctx.Done():
		}
		wait.Pause(ctx, poll)
	}
}

// Volume are the arguments that open a volume under the name of a node.
func Volume(node string, b storage.Blockdev, readOnly bool) ([]string, error) {
	return volume(node, b, map[string]any{"read-only": readOnly})
}

// SharedVolume is Volume for reading without a lock. The caller must stop before another program writes to it.
func SharedVolume(node string, b storage.Blockdev) ([]string, error) {
	return volume(node, b, map[string]any{"read-only": true, "force-share": true})
}

func volume(node string, b storage.Blockdev, common map[string]any) ([]string, error) {
	common["cache"], common["discard"] = map[string]any{"direct": true, "no-flush": false}, "unmap"
	file := map[string]any{}
	top := map[string]any{"driver": b.Format, "node-name": node, "file": file}
	for name, value := range common {
		file[name], top[name] = value, value
	}
	for name, value := range b.Node {
		file[name] = value
	}
	text, err := json.Marshal(top)
	return []string{"--blockdev", string(text)}, err
}

// Escape writes a text as a value among others.
func Escape(text string) string { return strings.ReplaceAll(text, ",", ",,") }
