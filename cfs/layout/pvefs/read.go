package pvefs

import (
	"io/fs"
	"sync"
	"syscall"
)

// A readBuffer holds most files whole, so that one request reads them.
type readBuffer [32 << 10]byte

var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

// readUnpolled is os.ReadFile with fewer system calls. Package os adds a file of FUSE to the network
// poller, which wakes a second thread. It also asks for the size, for which pmxcfs renders a virtual
// file once more, and reads until it gets nothing, which costs a request too. A regular file has ended
// when a read does not fill the buffer; that is not true of a pipe or a file in /proc.
func readUnpolled(path string) ([]byte, error) {
	fd, err := retryInterrupted(func() (int, error) { return syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0) })
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer syscall.Close(fd)
	buffer := readBuffers.Get().(*readBuffer)
	defer readBuffers.Put(buffer)
	content := []byte{}
	for {
		n, err := retryInterrupted(func() (int, error) { return syscall.Read(fd, buffer[:]) })
		if err != nil {
			return content, &fs.PathError{Op: "read", Path: path, Err: err}
		}
		content = append(content, buffer[:n]...)
		if n < len(buffer) {
			return content, nil
		}
	}
}

// retryInterrupted repeats a system call that a signal has interrupted.
func retryInterrupted(call func() (int, error)) (int, error) {
	for {
		if result, err := call(); err != syscall.EINTR {
			return result, err
		}
	}
}
