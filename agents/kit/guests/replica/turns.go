package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/wait"
)

// Turns is the directory of a node's guest locks. A replication run works on a guest only while
// nobody else wants to, and ends as soon as somebody does. The locks are the kernel's, so the end of a
// process releases them.
type Turns string

// Each guest has two bytes in the lock file.
const (
	wanted  = 0 // shared by all who keep runs away
	running = 1 // held by the run
)

const (
	turnPoll  = 20 * time.Millisecond
	yieldWait = 30 * time.Second // for a run to end
)

// ErrBusy says that a run had to give way to other work on its guest.
var ErrBusy = errors.New("another operation is working on the guest")

type turnFile struct {
	*os.File
	vmid uint32
}

func (t Turns) open(vmid uint32) (turnFile, error) {
	if err := os.MkdirAll(string(t), 0o755); err != nil {
		return turnFile{}, err
	}
	f, err := os.OpenFile(filepath.Join(string(t), "replication.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	return turnFile{f, vmid}, err
}

func (f turnFile) lock(at int64, kind int16) error {
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Start: 2*int64(f.vmid) + at, Len: 1})
}

func (f turnFile) isLocked(at int64) bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: 2*int64(f.vmid) + at, Len: 1}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// release does not wait for a child that is being started, and still shares the descriptor.
func (f turnFile) release() {
	_, _ = f.lock(wanted, unix.F_UNLCK), f.lock(running, unix.F_UNLCK) // closing does it too
	f.Close()
}

// Pause ends the replication run of a guest, if there is one, and keeps others from beginning until
// resume is called. Several callers may pause a guest at once. resume is never nil.
func (t Turns) Pause(ctx context.Context, vmid uint32) (resume func(), err error) {
	if t == "" {
		return func() {}, nil
	}
	f, err := t.open(vmid)
	if err != nil {
		return func() {}, err
	}
	return sync.OnceFunc(f.release), f.endRun(ctx)
}

// endRun asks the run of the guest to give way, and waits until it has.
func (f turnFile) endRun(ctx context.Context) error {
	if err := f.lock(wanted, unix.F_RDLCK); err != nil {
		return err
	}
	for late := time.After(yieldWait); f.isLocked(running); {
		select {
		case <-time.After(turnPoll):
		case <-late:
			return fmt.Errorf("the replication run of guest %d has not ended within %s", f.vmid, yieldWait)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Take begins a run, or fails with ErrBusy. The context ends with the cause ErrBusy when somebody
// pauses the guest.
func (t Turns) Take(ctx context.Context, vmid uint32) (_ context.Context, release func(), err error) {
	f, err := t.open(vmid)
	if err != nil {
		return nil, nil, err
	}
	return f.beginRun(ctx)
}

// Preempt is Take for a run that first ends the one in progress, which cannot begin again in between.
func (t Turns) Preempt(ctx context.Context, vmid uint32) (_ context.Context, release func(), err error) {
	f, err := t.open(vmid)
	if err != nil {
		return nil, nil, err
	}
	for f.lock(running, unix.F_WRLCK) != nil {
		if err := f.endRun(ctx); err != nil {
			f.release()
			return nil, nil, err
		}
	}
	return f.beginRun(ctx)
}

func (f turnFile) beginRun(ctx context.Context) (_ context.Context, release func(), err error) {
	if f.lock(running, unix.F_WRLCK) != nil || f.lock(wanted, unix.F_UNLCK) != nil || f.isLocked(wanted) {
		f.release()
		return nil, nil, ErrBusy
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for !f.isLocked(wanted) {
			if wait.Sleep(ctx, turnPoll) != nil {
				return
			}
		}
		cancel(ErrBusy)
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
		f.release()
	}, nil
}

// Seize ends the run of a guest and takes its place. Unlike a run, the caller gives way to nobody.
func (t Turns) Seize(ctx context.Context, vmid uint32) (release func(), err error) {
	resume, err := t.Pause(ctx, vmid)
	defer resume()
	if err != nil {
		return nil, err
	}
	f, err := t.open(vmid)
	if err != nil {
		return nil, err
	}
	if f.lock(running, unix.F_WRLCK) != nil {
		f.release()
		return nil, ErrBusy
	}
	return f.release, nil
}

// IsBusy reports whether Take would fail now. It creates nothing.
func (t Turns) IsBusy(vmid uint32) bool { return t.isLocked(vmid, wanted, running) }

// IsPaused reports whether Preempt would fail now.
func (t Turns) IsPaused(vmid uint32) bool { return t.isLocked(vmid, wanted) }

func (t Turns) isLocked(vmid uint32, anyOf ...int64) bool {
	file, err := os.Open(filepath.Join(string(t), "replication.lock"))
	if err != nil {
		return false
	}
	defer file.Close()
	return slices.ContainsFunc(anyOf, turnFile{file, vmid}.isLocked)
}
