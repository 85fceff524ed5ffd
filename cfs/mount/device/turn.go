package device

import (
	"encoding/binary"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// turnLength is how many requests the reader takes before all others have their turn.
const turnLength = 16

// A turn keeps a flood of requests from starving the network. Go looks for messages only
// when no goroutine can run, or every 10 ms, so runtime.Gosched is not enough: the reader
// waits for an event that it has raised itself, and is woken with all who have one.
type turn struct {
	event    *os.File
	conn     syscall.RawConn
	requests int // since the reader last waited
}

func (t *turn) open() error {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return os.NewSyscallError("eventfd", err)
	}
	t.event = os.NewFile(uintptr(fd), "eventfd")
	t.conn, err = t.event.SyscallConn()
	return err
}

func (t *turn) close() error {
	if t.event == nil {
		return nil
	}
	return t.event.Close()
}

// end notes that the reader is about to wait anyway.
func (t *turn) end() { t.requests = 0 }

// share counts a request, and lets others run when it is time.
func (t *turn) share() {
	if t.requests++; t.requests < turnLength {
		return
	}
	t.conn.Read(func(fd uintptr) bool {
		if t.requests == 0 {
			return true
		}
		t.end()
		_, err := unix.Write(int(fd), binary.NativeEndian.AppendUint64(nil, 1)) // each write is an event
		return err != nil
	})
}
