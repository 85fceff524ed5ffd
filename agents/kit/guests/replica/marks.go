package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"etcpve/cfs/layout/statefile"
)

// StatePrefix begins the names of the snapshots and dirty bitmaps of all jobs.
const StatePrefix = "__replicate_"

// BlockSize is the unit in which volumes are read and compared, in bytes.
const BlockSize = 64 << 10

// FlushEvery is after how many written bytes a run flushes a file or volume. The guests on the same disk
// wait while that empties its cache, which one flush at the end would let grow with the run.
const FlushEvery = 32 << 20

// A Sink takes the content of a volume, in pieces and in any order.
type Sink interface {
	WriteAt(data []byte, offset int64) (int, error)
	ZeroAt(offset, length int64) error
}

// A Reader is a volume that is open for reading.
type Reader interface {
	io.ReaderAt
	io.Closer
	// Data names, in order, the ranges that may hold something other than zeros.
	Data(tell func(offset, length int64) error) error
	// Length returns the size in bytes.
	Length() (int64, error)
}

// A SinkCloser is a volume that is open for writing. Close makes the writes durable.
type SinkCloser interface {
	Sink
	Close() error
}

// A Tracker is a running guest that knows which blocks it has written since each of its marks.
type Tracker interface {
	// Volumes returns the volumes that the guest has open for writing.
	Volumes(ctx context.Context) (map[string]Tracked, error)
	// SetMark begins or ends the tracking of a volume's writes under a name.
	SetMark(ctx context.Context, volume, name string, on bool) error
	// Hold keeps volumes readable as they are at one moment, while the guest goes on. It calls before
	// just ahead of that moment; with pause, the guest does not run in between.
	Hold(ctx context.Context, volumes []string, pause bool, before func() error) error
	// Mirror passes all writes to volumes on to sinks, and lets Read read the volumes as they change.
	// A Mirror that it returns has to be closed, also with an error.
	Mirror(ctx context.Context, sinks map[string]Sink) (Mirror, error)
	// Read passes on a held volume: the blocks written since a mark, or all for "".
	Read(ctx context.Context, volume, since string, to Sink) error
}

// Tracked is what a Tracker knows of a volume.
type Tracked struct {
	Size  int64
	Marks []string

	Written map[string]int64 // bytes, by mark
}

// A Stamp changes whenever a file is written or replaced. Devices have none.
type Stamp string

// StampOf returns the stamp of a volume's file, or "".
func StampOf(path string) Stamp {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	s := info.Sys().(*syscall.Stat_t)
	return Stamp(fmt.Sprintf("%d %d %d %d", s.Ino, s.Size, s.Mtim.Nano(), s.Ctim.Nano()))
}

// HasSameData reports whether two stamps differ at most by a change of the file's owner or attributes.
func (s Stamp) HasSameData(other Stamp) bool {
	withoutChangeTime := func(s Stamp) Stamp { return s[:strings.LastIndexByte(string(s), ' ')+1] }
	return withoutChangeTime(s) == withoutChangeTime(other)
}

// Marks say what has changed in a volume that no guest has open. They hold only as long as the volume
// has their stamp, so a rollback, a mount or any other writer invalidates them without knowing of them.
type Marks struct {
	Version int      `json:"version"`
	Stamp   Stamp    `json:"stamp"`
	Clean   []string `json:"clean,omitempty"` // states since which nothing was written
	Dirty   []string `json:"dirty,omitempty"` // states that have a dirty bitmap in the volume's bitmap file
}

// A Store is the directory on a node for what replication keeps of one guest.
type Store string

// StoreOf returns the store of a guest below the node's replication directory.
func StoreOf(dir string, vmid uint32) Store { return Store(filepath.Join(dir, fmt.Sprint(vmid))) }

// Path returns the place of a file in the store.
func (s Store) Path(name string) string { return filepath.Join(string(s), name) }

// Bitmaps returns the path of the qcow2 file that has the saved dirty bitmaps of a volume.
func (s Store) Bitmaps(volume string) string { return s.Path(url.QueryEscape(volume) + ".bitmaps") }

func marksFile(volume string) string { return url.QueryEscape(volume) + ".marks" }

// Marks returns the marks of a volume that has a stamp now. Without valid ones they are empty.
func (s Store) Marks(volume string, now Stamp) (m Marks) {
	if s.Load(marksFile(volume), &m) != nil || m.Version != 1 || now == "" || m.Stamp != now {
		return Marks{Stamp: now}
	}
	return m
}

// HasShrunk reports whether the file of a volume is smaller now than when its marks were saved.
func (s Store) HasShrunk(volume string, now Stamp) bool {
	var m Marks
	var inodes, sizes [2]int64
	_ = s.Load(marksFile(volume), &m) // without marks there is no stamp
	_, e1 := fmt.Sscan(string(m.Stamp), &inodes[0], &sizes[0])
	_, e2 := fmt.Sscan(string(now), &inodes[1], &sizes[1])
	return e1 == nil && e2 == nil && inodes[0] == inodes[1] && sizes[1] < sizes[0]
}

// SaveMarks replaces the marks of a volume.
func (s Store) SaveMarks(volume string, m Marks) error {
	if m.Stamp == "" || len(m.Clean)+len(m.Dirty) == 0 {
		return s.Remove(marksFile(volume))
	}
	m.Version = 1
	return s.Save(marksFile(volume), m)
}

// storeFormat is the number of the format of the JSON files of a store.
const storeFormat = 1

// Load reads a JSON file of the store.
func (s Store) Load(name string, into any) error {
	return statefile.Load(s.Path(name), storeFormat, into)
}

// Save replaces a JSON file of the store.
func (s Store) Save(name string, value any) error {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	return statefile.Save(s.Path(name), storeFormat, value)
}

// Remove deletes a file of the store, if it exists.
func (s Store) Remove(name string) error {
	if err := os.Remove(s.Path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
