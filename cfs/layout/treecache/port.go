package treecache

import (
	"encoding/binary"
	"os"
	"runtime"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A port is File, opened by a client.
type port struct{ file *os.File }

var messages = sync.Pool{New: func() any { return new([messageSize]byte) }}

// openPort does not use os.Open, which would add the file to the network poller.
func openPort(path string) (port, error) {
	fd, err := retryInterrupted(func() (int, error) { return unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0) })
	if err != nil {
		return port{}, err
	}
	return port{os.NewFile(uintptr(fd), path)}, nil
}

func (p port) fd() int { return int(p.file.Fd()) }

// ask returns the answer of pmxcfs, which has at least one entry, or ErrBypass.
func (p port) ask(op Op, name string) ([]Entry, error) {
	defer runtime.KeepAlive(p.file)
	message := messages.Get().(*[messageSize]byte)
	defer messages.Put(message)
	if !putQuestion(message[:], op, name) {
		return nil, ErrBypass
	}
	_, err := retryInterrupted(func() (int, error) {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(p.fd()), Command, uintptr(unsafe.Pointer(message))); errno != 0 {
			return 0, errno
		}
		return 0, nil
	})
	if err != nil {
		return nil, ErrBypass
	}
	size, ticket := binary.LittleEndian.Uint32(message[:]), binary.LittleEndian.Uint32(message[4:])
	if ticket == 0 {
		return decodeEntries(message[answerHeader:][:size])
	}
	long := make([]byte, size)
	if _, err := p.file.ReadAt(long, int64(ticket)<<32); err != nil {
		return nil, ErrBypass
	}
	return decodeEntries(long)
}
