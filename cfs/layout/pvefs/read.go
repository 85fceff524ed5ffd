package pvefs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"etcpve/cfs/layout/treecache"
)

// cache returns the cache of the mount, or nil. Transactions and earlier trees are in hidden
// directories of the mount, and have none; looking for it there would take requests.
func (t Tree) cache() *treecache.Cache {
	if strings.HasPrefix(filepath.Base(filepath.Dir(t.dir)), ".") {
		return nil
	}
	return treecache.Of(t.dir)
}

// readCached is read, but asks the cache before the kernel.
func (t Tree) readCached[T any](op, name string, cached func(*treecache.Cache, string) (T, error), uncached func(path string) (T, error)) (T, error) {
	return t.read(op, name, func(path string) (T, error) {
		if isRoot(name) {
			return uncached(path)
		}
		c := t.cache()
		if c == nil {
			return uncached(path)
		}
		value, err := cached(c, name)
		switch err {
		case nil:
			return value, nil
		case treecache.ErrBypass:
			return uncached(path)
		}
		return value, &fs.PathError{Op: op, Path: path, Err: err}
	})
}

// isKnownMissing reports whether a running pmxcfs, which has the cluster's tree, says that a file does not exist.
func (t Tree) isKnownMissing(name string, failure error) bool {
	c := t.cache()
	if c == nil || !errors.Is(failure, fs.ErrNotExist) {
		return false
	}
	_, noNodes := c.Stat("nodes")
	_, err := c.ReadFile(name)
	return noNodes == nil && err == syscall.ENOENT
}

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
