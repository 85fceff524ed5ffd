package treecache

import (
	"maps"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// attached has the caches of this process, by the device of their mounts. Each keeps a file of its
// mount open, so the kernel cannot give that number to a later one.
var attached struct {
	sync.RWMutex
	caches map[uint64]*Cache
}

// Of returns the cache of the tree that is mounted on dir now, and is called before each read. It returns
// nil if no running pmxcfs offers one there, or if the calling thread is not root: the kernel lets only root
// search Dir. It takes no request to pmxcfs, except the first time.
func Of(dir string) *Cache {
	if os.Geteuid() != 0 {
		return nil
	}
	path := dir + "/" + File
	device, err := deviceOf(unix.AT_FDCWD, path)
	if err != nil {
		return nil
	}
	attached.RLock()
	c := attached.caches[device]
	attached.RUnlock()
	if c == nil {
		return attach(path)
	}
	if c.stamps.isAbandoned() {
		return nil
	}
	return c
}

func deviceOf(fd int, path string) (uint64, error) {
	var stat unix.Statx_t
	_, err := retryInterrupted(func() (int, error) {
		return 0, unix.Statx(fd, path, unix.AT_STATX_DONT_SYNC|unix.AT_EMPTY_PATH, 0, &stat)
	})
	return unix.Mkdev(stat.Dev_major, stat.Dev_minor), err
}

func attach(path string) *Cache {
	p, err := openPort(path)
	if err != nil {
		return nil
	}
	device, err := deviceOf(p.fd(), "") // another pmxcfs may have been mounted meanwhile
	if err != nil {
		return nil
	}
	c := &Cache{port: p}
	if answer, err := p.ask(FindStamps, ""); err == nil {
		c.stamps = mapStamps(answer[0].Name, answer[0].Content)
	}
	attached.Lock()
	defer attached.Unlock()
	if first := attached.caches[device]; first != nil {
		return first
	}
	if attached.caches == nil {
		attached.caches = map[uint64]*Cache{}
	}
	// The garbage collector closes the files of a cache when its last read has returned.
	maps.DeleteFunc(attached.caches, func(_ uint64, old *Cache) bool { return old.stamps.isAbandoned() })
	attached.caches[device] = c
	return c
}

// retryInterrupted repeats a system call that a signal has interrupted.
func retryInterrupted(call func() (int, error)) (int, error) {
	for {
		if result, err := call(); err != unix.EINTR {
			return result, err
		}
	}
}
