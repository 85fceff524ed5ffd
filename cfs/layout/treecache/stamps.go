package treecache

import (
	"crypto/rand"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A Moment counts the changes of the tree since pmxcfs has mounted it.
type Moment uint64

// Stamps say when each path has last changed. They are in memory that pmxcfs writes and its clients map.
// Paths with the same hash share a stamp, which only costs a client another request.
//
// pmxcfs sets them while it holds the tree's write lock. A client notes the moment before it asks, so
// its answer has every change up to that moment, and any later one has its stamp before it can be seen.
type Stamps struct {
	file  *os.File // pmxcfs keeps a lock on it for as long as it answers
	name  string
	table *stampTable
}

type stampTable struct {
	now    atomic.Uint64
	all    atomic.Uint64 // the last change of every path
	byPath [1<<15 - 2]atomic.Uint64
}

const tableSize = int(unsafe.Sizeof(stampTable{}))

// NewStamps returns the stamps of a new mount.
func NewStamps() (*Stamps, error) {
	name := "pmxcfs-" + rand.Text()
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	s := &Stamps{file: os.NewFile(uintptr(fd), name), name: name}
	if err := s.share(); err != nil {
		return nil, errors.Join(fmt.Errorf("share the stamps of the tree: %w", err), s.file.Close())
	}
	return s, nil
}

func (s *Stamps) share() error {
	if err := s.file.Truncate(int64(tableSize)); err != nil {
		return err
	}
	if err := s.mapTable(unix.PROT_READ | unix.PROT_WRITE); err != nil {
		return err
	}
	if _, err := unix.FcntlInt(s.file.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_SHRINK|unix.F_SEAL_GROW|unix.F_SEAL_FUTURE_WRITE); err != nil {
		return err
	}
	return unix.FcntlFlock(s.file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
}

// mapTable maps the table for as long as s is reachable.
func (s *Stamps) mapTable(protection int) error {
	memory, err := unix.Mmap(int(s.file.Fd()), 0, tableSize, protection, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	s.table = (*stampTable)(unsafe.Pointer(&memory[0]))
	runtime.AddCleanup(s, func(memory []byte) { unix.Munmap(memory) }, memory)
	return nil
}

// Location returns the answer to FindStamps.
func (s *Stamps) Location() []byte {
	return AppendEntry(nil, Entry{Name: fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), s.file.Fd())}, []byte(s.name))
}

// mapStamps returns nil if a client cannot reach the stamps, as from another PID namespace.
func mapStamps(path, name string) *Stamps {
	isStamps := func(path string) bool {
		target, _ := os.Readlink(path)
		return target == "/memfd:"+name+" (deleted)"
	}
	if !isStamps(path) {
		return nil
	}
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	s := &Stamps{file: os.NewFile(uintptr(fd), name)}
	if !isStamps(fmt.Sprint("/proc/self/fd/", fd)) || s.mapTable(unix.PROT_READ) != nil {
		s.file.Close()
		return nil
	}
	return s
}

// Change stamps the paths of one change. Only one goroutine at a time may change stamps.
func (s *Stamps) Change(paths []string) {
	defer runtime.KeepAlive(s)
	next := s.table.now.Load() + 1
	for _, path := range paths {
		s.of(path).Store(next)
	}
	s.table.now.Store(next)
}

// ChangeAll stamps every path.
func (s *Stamps) ChangeAll() {
	defer runtime.KeepAlive(s)
	s.table.all.Store(s.table.now.Load() + 1)
	s.table.now.Add(1)
}

// Abandon tells the clients that the mount has ended. The kernel does so if pmxcfs is killed.
func (s *Stamps) Abandon() error {
	defer runtime.KeepAlive(s)
	return unix.FcntlFlock(s.file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
}

func (s *Stamps) of(path string) *atomic.Uint64 {
	hash := fnv.New32a()
	hash.Write([]byte(path))
	return &s.table.byPath[hash.Sum32()%uint32(len(s.table.byPath))]
}

func (s *Stamps) now() Moment {
	if s == nil {
		return 0
	}
	defer runtime.KeepAlive(s)
	return Moment(s.table.now.Load())
}

func (s *Stamps) hasChanged(path string, since Moment) bool {
	defer runtime.KeepAlive(s)
	return Moment(max(s.of(path).Load(), s.table.all.Load())) > since
}

// isAbandoned reports whether pmxcfs has ended. Without stamps nothing is cached, and the next request tells.
func (s *Stamps) isAbandoned() bool {
	if s == nil {
		return false
	}
	defer runtime.KeepAlive(s)
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	return unix.FcntlFlock(s.file.Fd(), unix.F_OFD_GETLK, &lock) != nil || lock.Type == unix.F_UNLCK
}
