package openers

import (
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Limits of what is kept open of processes that were asked about.
const (
	keptProcesses    = 16
	keptDescriptions = 32 // of each
)

// Recent finds out whether a process has a file open. It keeps the descriptions of the processes that it
// was asked about last open: who has saved a file often saves another one, and to read a
// description again takes a third of the calls. What is read is always the present.
type Recent struct {
	mu   sync.Mutex // guards list
	list []*process // the newest last
}

// Holds reports whether the process of a thread has the file open for writing.
func (r *Recent) Holds(thread uint32, f File) bool {
	path := "/proc/" + id(thread)
	if p := r.take(path); p != nil {
		if held, ok := p.has(f, 0); ok {
			r.keep(p)
			return held
		}
		p.close() // it has ended, and its number may be another's
	}
	p, err := look(path)
	if err != nil {
		return false
	}
	p.isOwn = IsOf(thread, uint32(os.Getpid()))
	held, _ := p.has(f, 0)
	r.keep(p)
	return held
}

// take removes a process from the list, for the caller alone to use.
func (r *Recent) take(path string) (p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.list, func(p *process) bool { return p.path == path }); i >= 0 {
		p = r.list[i]
		r.list = slices.Delete(r.list, i, i+1)
	}
	return p
}

func (r *Recent) keep(p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.list) == keptProcesses {
		r.list[0].close()
		r.list = slices.Delete(r.list, 0, 1)
	}
	r.list = append(r.list, p)
}

// Close forgets all processes.
func (r *Recent) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.list {
		p.close()
	}
	r.list = nil
}

// process is one whose descriptors are looked at.
type process struct {
	path         string // below /proc
	dir          *os.File
	descriptions map[string]int // that are open, by the number of what they describe
	isOwn        bool           // what is opened here would have to be described, too
	buf          [512]byte
}

func look(path string) (*process, error) {
	dir, err := os.Open(path + "/fdinfo")
	if err != nil {
		return nil, err
	}
	return &process{path: path, dir: dir, descriptions: map[string]int{}}, nil
}

func (p *process) close() {
	p.dir.Close()
	for _, fd := range p.descriptions {
		unix.Close(fd)
	}
}

// has reports whether the process has a file open for writing, but for descriptors with a
// flag of without. It is not ok when the process has ended.
func (p *process) has(f File, without uint64) (held, ok bool) {
	if _, err := p.dir.Seek(0, 0); err != nil {
		return false, false
	}
	names, err := p.dir.Readdirnames(-1)
	if err != nil {
		return false, false
	}
	count := 0
	for _, n := range names {
		info, ok := p.read(n)
		if ok && info.inode == f.Inode && info.flags&unix.O_ACCMODE != unix.O_RDONLY &&
			info.flags&without == 0 && f.isOn(info.mount, p.path) {
			count++
		}
	}
	return count > 0 && count > f.othersIn(p.path), true
}

// read reads one description. The lines that matter come first.
func (p *process) read(name string) (info description, ok bool) {
	fd, kept := p.descriptions[name]
	if !kept {
		var err error
		if fd, err = unix.Openat(int(p.dir.Fd()), name, unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
			return info, false // closed meanwhile
		}
		if len(p.descriptions) < keptDescriptions && !p.isOwn {
			p.descriptions[name] = fd
		} else {
			defer unix.Close(fd)
		}
	}
	n, err := unix.Pread(fd, p.buf[:], 0)
	if err != nil {
		return info, false
	}
	return parse(p.buf[:max(n, 0)])
}
