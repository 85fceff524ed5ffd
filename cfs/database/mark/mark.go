// Package mark records, in a small memory-mapped file beside the database, how far the log was
// durable.
//
// A copy of the database lacks this file, so a node notices a restored older copy or a truncated
// log. After a kill the mark is exact; after a power cut it is a lower bound.
package mark

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/cfs/command"
)

// State is what the file holds.
type State struct {
	Number  uint64 // that the database has, too
	Now     command.Promise
	Owed    command.Promise // of a former database, which the present one has not caught up with
	Owes    bool
	Ended   bool   // the database was closed, and nothing came after that
	Boot    uint64 // of the kernel that ran then: within one of them Now is exact
	File    uint64 // tells the database's file from any other; 0 while it is written to
	ordinal uint64 // of the store
}

// The file: a line for whoever looks into it, and two slots, written in turn, so that one
// of them is always whole.
const (
	title    = "How far the log of config.db was durable on this node. Leave this file where it is, and out of backups.\n"
	size     = 4096
	slots    = 2
	firstOf  = 1024
	slotSize = 1024
	words    = 15 // of a slot; the last one is the checksum
)

// Mark is the open file. It belongs to one goroutine at a time.
type Mark struct {
	file *os.File
	data []byte
	last State
	lost error // why nothing more can be stored
}

// Read returns what the file at path holds. The error wraps fs.ErrNotExist if there is
// none.
func Read(path string) (State, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return State{}, fmt.Errorf("mark: %w", err)
	}
	s, ok := newest(data)
	if !ok {
		return s, fmt.Errorf("mark: %s: damaged", path)
	}
	return s, nil
}

// Create opens the file at path, new or not, and stores s in it.
func Create(path string, s State) (m *Mark, err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("mark: %w", err)
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("mark: %w", err)
	}
	m = &Mark{file: f}
	if err := m.open(s); err != nil {
		m.unmap()
		return nil, fmt.Errorf("mark: %s: %w", path, err)
	}
	return m, nil
}

func (m *Mark) open(s State) error {
	old := make([]byte, size)
	n, _ := m.file.ReadAt(old, 0)
	if n < size {
		// Every byte is written: a hole could not be filled on a disk that is full.
		clear(old)
		copy(old, title)
		if _, err := m.file.WriteAt(old, 0); err != nil {
			return err
		}
	}
	present, _ := newest(old)
	m.last.ordinal = present.ordinal
	var err error
	if m.data, err = unix.Mmap(int(m.file.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return err
	}
	m.Store(s)
	return errors.Join(m.lost, m.Sync())
}

// State returns what was stored last.
func (m *Mark) State() State { return m.last }

// Store replaces the state. It is no sync, and no call of the kernel.
func (m *Mark) Store(s State) {
	if m.lost != nil {
		return
	}
	s.ordinal = m.last.ordinal + 1
	// A disk that fails, or is full where blocks are never written in place, ends
	// whoever writes to the map, unless it is asked to panic.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			m.lost = fmt.Errorf("mark: %s: %v", m.file.Name(), p)
		}
	}()
	s.encode(m.data[firstOf+s.ordinal%slots*slotSize:])
	m.last = s
}

// Sync makes the last store survive a power cut.
func (m *Mark) Sync() error {
	if m.lost != nil {
		return m.lost
	}
	if err := unix.Msync(m.data, unix.MS_SYNC); err != nil {
		return fmt.Errorf("mark: %s: sync: %w", m.file.Name(), err)
	}
	return nil
}

// Close makes the last store durable and ends the use of the file.
func (m *Mark) Close() error { return errors.Join(m.Sync(), m.unmap()) }

func (m *Mark) unmap() error {
	var err error
	if m.data != nil {
		err = unix.Munmap(m.data)
		m.data = nil
	}
	if m.lost == nil {
		m.lost = fmt.Errorf("mark: %w", fs.ErrClosed)
	}
	return errors.Join(err, m.file.Close())
}

func newest(data []byte) (s State, ok bool) {
	for i := range slots {
		if at := firstOf + i*slotSize; at+slotSize <= len(data) {
			if x, whole := decode(data[at:]); whole && (!ok || x.ordinal > s.ordinal) {
				s, ok = x, true
			}
		}
	}
	return s, ok
}

func (s State) encode(to []byte) {
	flags := uint64(0)
	if s.Owes {
		flags |= 1
	}
	if s.Ended {
		flags |= 2
	}
	values := [words - 1]uint64{
		s.ordinal, s.Number, flags, s.Boot, s.Now.Term, s.Now.Vote, s.Now.Last, s.Now.LastTerm,
		s.Owed.Term, s.Owed.Vote, s.Owed.Last, s.Owed.LastTerm, s.File,
	}
	for i, v := range values {
		binary.LittleEndian.PutUint64(to[8*i:], v)
	}
	binary.LittleEndian.PutUint64(to[8*(words-1):], sum(to))
}

func decode(from []byte) (s State, ok bool) {
	v := func(i int) uint64 { return binary.LittleEndian.Uint64(from[8*i:]) }
	if v(words-1) != sum(from) || v(0) == 0 {
		return s, false
	}
	return State{
		ordinal: v(0), Number: v(1), Owes: v(2)&1 != 0, Ended: v(2)&2 != 0, Boot: v(3),
		Now:  command.Promise{Term: v(4), Vote: v(5), Last: v(6), LastTerm: v(7)},
		Owed: command.Promise{Term: v(8), Vote: v(9), Last: v(10), LastTerm: v(11)},
		File: v(12),
	}, true
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func sum(slot []byte) uint64 {
	return uint64(crc32.Checksum(slot[:8*(words-1)], castagnoli)) | 1<<32
}

// FileOf returns a number that tells the file at path, as it is, from any other, and 0
// where there is none.
func FileOf(path string) uint64 {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil {
		return 0
	}
	text := fmt.Sprint(s.Ino, s.Size, s.Mtim.Nano())
	return uint64(crc32.Checksum([]byte(text), castagnoli)) | 1<<32
}

// Boot returns a number of the running kernel, another one after each start of the
// machine, and 0 where there is none.
func Boot() uint64 {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return 0
	}
	return uint64(crc32.Checksum([]byte(strings.TrimSpace(string(id))), castagnoli)) | 1<<32
}
