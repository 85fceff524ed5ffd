// Package mirror forwards the writes of a guest to its copy on another node, and acknowledges each
// only when the copy has stored it.
//
// It knows nothing of the cluster: its caller records whether the copy is in sync, and tells the Tap
// what becomes of the writes that wait when the other node fails.
package mirror

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"etcpve/agents/kit/guests/replica"
)

// Timeout is how long a write waits for the other node before the mirror fails.
const Timeout = 10 * time.Second

// heartbeat is how often an idle mirror makes sure that the other node answers.
const heartbeat = time.Second

// ErrUnacknowledged is the error of a write that the guest must not take for complete, nor for failed.
var ErrUnacknowledged = errors.New("the write was neither mirrored nor released")

// A Tap receives the writes of a guest's disks. It first spools them, then holds them, and then
// forwards them. When it fails before Promise, writes simply go on; after that they wait for Release.
type Tap struct {
	ctx  context.Context
	fail context.CancelCauseFunc

	forwarding chan struct{} // closed when to is set
	decided    chan struct{} // closed when verdict is set
	decide     sync.Once
	verdict    error // of the writes that the copy lacks

	sending sync.Mutex // guards to and sent
	to      *bufio.Writer
	sent    uint64 // records

	mu       sync.Mutex     // guards what follows
	spools   []replica.Sink // by disk; nil once writes are held
	promised bool
	stored   uint64        // records
	progress chan struct{} // closed when stored rises
}

// NewTap returns a Tap that holds writes until it gets spools, and a context that ends with the cause
// of its failure. The end of ctx is a failure too.
func NewTap(ctx context.Context) (*Tap, context.Context) {
	t := &Tap{forwarding: make(chan struct{}), decided: make(chan struct{}), progress: make(chan struct{})}
	t.ctx, t.fail = context.WithCancelCause(ctx)
	return t, t.ctx
}

// Fail ends the mirror.
func (t *Tap) Fail(cause error) { t.fail(cause) }

// Spool sends the writes of all disks to other sinks from one moment on. With nil, they wait for Forward.
func (t *Tap) Spool(sinks []replica.Sink) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.spools = sinks
}

// Promise ends the right to acknowledge a write that the copy lacks. It fails if one may have been.
func (t *Tap) Promise() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.promised = t.ctx.Err() == nil
	return context.Cause(t.ctx)
}

// Release acknowledges all writes from now on. The copy has to be recorded as stale first.
func (t *Tap) Release() { t.conclude(nil) }

// Abandon fails all writes with ErrUnacknowledged, unless they are released.
func (t *Tap) Abandon() { t.conclude(ErrUnacknowledged) }

func (t *Tap) conclude(verdict error) {
	t.fail(context.Canceled)
	t.decide.Do(func() { t.verdict = verdict; close(t.decided) })
}

// Disk returns the sink for the writes to a disk. It may be used by several goroutines.
func (t *Tap) Disk(index int) replica.Sink { return tapped{t, uint8(index)} }

type tapped struct {
	tap  *Tap
	disk uint8
}

func (d tapped) WriteAt(data []byte, offset int64) (int, error) {
	return len(data), d.tap.pass(record{kind: dataRecord, disk: d.disk, offset: offset, length: int64(len(data)), data: data})
}

func (d tapped) ZeroAt(offset, length int64) error {
	return d.tap.pass(record{kind: zeroRecord, disk: d.disk, offset: offset, length: length})
}

// pass returns when a write may be acknowledged.
func (t *Tap) pass(r record) error {
	if t.trySpool(r) || t.awaitStored(r) {
		return nil
	}
	t.mu.Lock()
	promised := t.promised
	t.mu.Unlock()
	if !promised {
		return nil
	}
	<-t.decided
	return t.verdict
}

func (t *Tap) trySpool(r record) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.spools == nil || t.ctx.Err() != nil {
		return false
	}
	if err := r.writeTo(t.spools[r.disk]); err != nil {
		t.fail(fmt.Errorf("cannot spool the guest's writes: %w", err))
	}
	return true
}

// awaitStored forwards a record. It returns false only if the Tap has failed.
func (t *Tap) awaitStored(r record) bool {
	late := time.AfterFunc(Timeout, func() { t.fail(fmt.Errorf("a write was not confirmed within %s", Timeout)) })
	defer late.Stop()
	select {
	case <-t.forwarding:
	case <-t.ctx.Done():
	}
	if t.ctx.Err() != nil {
		return false
	}
	for number := t.send(r); ; {
		t.mu.Lock()
		stored, progress := t.stored, t.progress
		t.mu.Unlock()
		if stored >= number {
			return true
		}
		select {
		case <-progress:
		case <-t.ctx.Done():
			return false
		}
	}
}

// send returns how many records have to be stored for this one to be.
func (t *Tap) send(r record) uint64 {
	t.sending.Lock()
	defer t.sending.Unlock()
	t.sent += r.encode(t.to)
	if err := t.to.Flush(); err != nil {
		t.fail(fmt.Errorf("the connection was lost: %w", err))
	}
	return t.sent
}

// Forward mirrors the writes over a connection to Receive until the Tap fails, and returns the cause.
// The caller has to close the connection when the Tap's context ends.
func (t *Tap) Forward(conn io.ReadWriter) error {
	t.to = bufio.NewWriterSize(conn, 128<<10)
	close(t.forwarding)
	var beating sync.WaitGroup
	defer beating.Wait()
	beating.Go(func() {
		for t.awaitStored(record{kind: pingRecord}) {
			select {
			case <-time.After(heartbeat):
			case <-t.ctx.Done():
			}
		}
	})
	for {
		stored, err := readConfirmation(conn)
		if err != nil {
			t.fail(err)
			return context.Cause(t.ctx)
		}
		t.mu.Lock()
		close(t.progress)
		t.stored, t.progress = stored, make(chan struct{})
		t.mu.Unlock()
	}
}
