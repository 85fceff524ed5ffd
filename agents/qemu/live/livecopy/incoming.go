package livecopy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/state"
)

// An Incoming connects a source in another cluster with the new QEMU.
//
// Proxmox VE gives a VM up once its QEMU has sent the state and has ended the mirrors, whether or not the
// state could be loaded. A mirror ends with a flush, so that flush is answered only if the state has been
// loaded. If it fails, Proxmox VE lets the VM go on.
type Incoming struct {
	end End

	hasBegun  atomic.Bool               // the source has connected for the state
	idleSince atomic.Pointer[time.Time] // nil unless all of the state so far has been passed on, and more may come

	decided chan struct{} // closed when QEMU has loaded the state or failed
	failure error
}

// Incoming returns the way into a QEMU after Open.
func (e End) Incoming() *Incoming { return &Incoming{end: e, decided: make(chan struct{})} }

// Connect opens a socket of the new QEMU. The connection ends with ctx, or by release.
func (e End) Connect(ctx context.Context, c Channel) (_ *net.UnixConn, release func(), err error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", e.Socket(c))
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	return conn.(*net.UnixConn), func() { stop(); conn.Close() }, nil
}

// Memory passes the state on, and returns when QEMU has loaded it or failed.
func (in *Incoming) Memory(ctx context.Context, from net.Conn) error {
	if in.hasBegun.Swap(true) {
		return errors.New("the source has opened a second connection for the VM state")
	}
	var copying sync.WaitGroup
	defer copying.Wait()
	defer from.Close()
	defer close(in.decided)
	if local, release, err := in.end.Connect(ctx, Memory); err == nil { // otherwise QEMU has exited
		defer release()
		copying.Go(func() {
			// QEMU reports a state that is incomplete.
			_, _ = io.CopyBuffer(state.WithoutPrivateSection(local), idleTimer{from, in}, make([]byte, 256<<10))
			_ = local.CloseWrite()
		})
		_, _ = io.Copy(io.Discard, local) // until QEMU hangs up
	}
	in.failure = in.end.awaitLoad(ctx)
	return in.failure
}

// An idleTimer notes since when the state is waited for.
type idleTimer struct {
	from io.Reader
	in   *Incoming
}

func (t idleTimer) Read(p []byte) (int, error) {
	t.in.idleSince.Store(new(time.Now()))
	defer t.in.idleSince.Store(nil)
	return t.from.Read(p)
}

// Disks passes a conversation with the NBD server on.
func (in *Incoming) Disks(ctx context.Context, from net.Conn) error {
	local, release, err := in.end.Connect(ctx, Disks)
	if err != nil {
		return err
	}
	defer release()
	return tunnel.Join(flushGate{from, func() error { return in.admitFlush(ctx) }}, local)
}

// A flushGate is an NBD client whose flushes need permission.
type flushGate struct {
	net.Conn
	admit func() error
}

func (g flushGate) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if isFlush(p[:n]) {
		if err := g.admit(); err != nil {
			return 0, err
		}
	}
	return n, err
}

// isFlush reports whether p is one NBD flush request, in the compact or the extended form. The last flush
// of a mirror comes alone. Disk data that looks like one is only delayed.
func isFlush(p []byte) bool {
	magic, isRequest := map[int]string{28: "\x25\x60\x95\x13", 32: "\x21\xe4\x1c\x71"}[len(p)]
	return isRequest && bytes.HasPrefix(p, []byte(magic+"\x00\x00\x00\x03"))
}

// idleWait is after how long without data the source is taken to be waiting for its flush. It also
// flushes when it pauses the guest, and sends the rest of the state only after the answer.
const idleWait = 25 * time.Millisecond

// admitFlush waits while the state is arriving, and fails if QEMU could not load it.
func (in *Incoming) admitFlush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loadWait)
	defer cancel()
	for in.hasBegun.Load() {
		select {
		case <-in.decided:
			return in.failure
		default:
		}
		if since := in.idleSince.Load(); since != nil && time.Since(*since) >= idleWait {
			return nil
		}
		if err := wait.Sleep(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// failureWait is how long QEMU may take to exit after the source has seen it fail.
const failureWait = 3 * time.Second

// Failure returns why QEMU could not load the state, if it has tried.
func (in *Incoming) Failure(ctx context.Context) error {
	if !in.hasBegun.Load() {
		return nil
	}
	select {
	case <-in.decided:
		return in.failure
	case <-time.After(failureWait):
	case <-ctx.Done():
	}
	return nil
}
