// Package console serves the consoles of guests and nodes to browsers and other clients of the
// Proxmox VE API.
//
// It allocates console ports, authenticates the one client of each, and implements the terminal
// protocol. A console is a task that ends with its connection. Input is never recorded.
package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/access"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Options say where consoles are.
type Options struct {
	Tree   pvefs.Tree // the cluster file system
	Node   string     // the local node
	Run    string     // directory for sockets
	Guests string     // run directory of VMs
	Path   string     // where liblxc finds containers
	Who    *access.Authenticator
	Log    *slog.Logger

	Login []string // the program that lets somebody into the node; default login

	// origins has, by ticket, the origin of the page that has opened a waiting console. Nothing else identifies
	// our page behind a proxy that replaces Host: Chromium sends no Sec-Fetch-Site with a WebSocket.
	origins *sync.Map
}

// Numbers of consoles, which are ports with Proxmox VE. Here they are names of sockets that
// root alone can reach.
const (
	firstPort = 5900
	lastPort  = 5999
)

// Limits of a picture of a terminal, in pixels.
const maxWidth, maxHeight = 4096, 2160

// connectWait is how long a console waits for somebody.
const connectWait = 40 * time.Second

// Parameters of the tasks.
const (
	keyPort     = "port"     // which the task notes when it listens
	keyPassword = "password" // that a client of VNC shows
	keyHash     = "hash"     // of the password that a client of SPICE shows: others read the file of a task
	keyWidth    = "width"    // of a terminal that is shown as a picture, in pixels
	keyHeight   = "height"
	keySerial   = "serial"  // of a VM
	keyMode     = "mode"    // how one gets into a container
	keyCommand  = "command" // of a node
	keyPath     = "path"    // what the console is of, as in access control lists
)

// Tasks are the handlers of consoles.
func (o Options) Tasks() map[string]task.Handler {
	screen, line, shell := o.untilRevoked(o.screen), o.untilRevoked(o.line), o.untilRevoked(o.shell)
	return map[string]task.Handler{"vncproxy": screen, "termproxy": line, "spiceproxy": line, "vncshell": shell, "spiceshell": shell, upgradeTask: o.upgrade}
}

// socket is where a console waits. Each owner has numbers of their own: a ticket outlives
// its console, and must not open the next one of that number if it is somebody else's.
func (o Options) socket(owner string, port int) string {
	return filepath.Join(o.Run, fmt.Sprintf("%d-%.24s", port, hashOf(owner)))
}

// webOwner owns the consoles that a caller has opened at a path, for a websocket.
func webOwner(caller, path string) string { return caller + " " + path }

// spiceOwner owns the consoles of a container, or with "" of the node, for the proxy.
func spiceOwner(vmid string) string { return cmp.Or(vmid, "0") }

// listen finds a free number, notes it in the task, and listens for connectWait.
func (o Options) listen(owner string, log *task.Log) (net.Listener, int, error) {
	if err := os.MkdirAll(o.Run, 0o700); err != nil {
		return nil, 0, err
	}
	for port := firstPort; port <= lastPort; port++ {
		name := o.socket(owner, port)
		// What a killed agent left is known by its age: a trial connection would use a console up.
		if info, err := os.Stat(name); err == nil && time.Since(info.ModTime()) > 2*connectWait {
			_ = os.Remove(name) // else the next number is taken
		}
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: name})
		if errors.Is(err, unix.EADDRINUSE) {
			continue
		}
		if err != nil {
			return nil, 0, err
		}
		if err := errors.Join(l.SetDeadline(time.Now().Add(connectWait)), log.Keep(keyPort, strconv.Itoa(port))); err != nil {
			return nil, 0, errors.Join(err, l.Close())
		}
		return l, port, nil
	}
	return nil, 0, errors.New("unable to find free port (5900-5999)")
}

// wait listens until somebody comes, and no longer: a console is for one.
func (o Options) wait(ctx context.Context, r task.Request, log *task.Log) (net.Conn, int, error) {
	l, port, err := o.listen(webOwner(r.User, r.Params[keyPath]), log)
	if err != nil {
		return nil, 0, err
	}
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	c, err := l.Accept()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = errors.New("connection timed out")
	}
	return c, port, err
}

// screen connects somebody with the VNC server of a VM, which asks for a password that is
// good for this once. A guest without a display shows a terminal.
func (o Options) screen(ctx context.Context, r task.Request, log *task.Log) error {
	if r.Params[keyMode] != "" || r.Params[keySerial] != "" {
		return o.line(ctx, r, log)
	}
	vmid, ok := layout.ParseVMID(r.ID)
	if !ok {
		return fmt.Errorf("'%s' is not a valid VMID", r.ID)
	}
	if err := allow(ctx, cmdline.RunFile(o.Guests, vmid, "qmp"), "vnc", r.Params[keyPassword], "+"+strconv.Itoa(int(connectWait/time.Second))); err != nil {
		return err
	}
	return o.join(ctx, r, log, cmdline.RunFile(o.Guests, vmid, "vnc"))
}

// join connects whoever comes with a socket.
func (o Options) join(ctx context.Context, r task.Request, log *task.Log, socket string) error {
	c, _, err := o.wait(ctx, r, log)
	if err != nil {
		return err
	}
	defer c.Close()
	other, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer other.Close()
	defer context.AfterFunc(ctx, func() { c.Close(); other.Close() })()
	if err := tunnel.Join(c, other); err != nil {
		log.Printf("connection ended: %s", err)
	}
	return ctx.Err()
}

// line connects a terminal with a serial port of a VM, a container, or a shell of the node.
func (o Options) line(ctx context.Context, r task.Request, log *task.Log) error {
	if r.ID == "" {
		return o.shell(ctx, r, log)
	}
	vmid, ok := layout.ParseVMID(r.ID)
	if !ok {
		return fmt.Errorf("'%s' is not a valid VMID", r.ID)
	}
	if mode := r.Params[keyMode]; mode != "" {
		return o.program(ctx, r, log, o.inside(mode, vmid))
	}
	port, err := (&net.Dialer{}).DialContext(ctx, "unix", cmdline.RunFile(o.Guests, vmid, r.Params[keySerial]))
	if err != nil {
		return err
	}
	defer port.Close()
	return o.terminal(ctx, r, log, port, nil)
}
