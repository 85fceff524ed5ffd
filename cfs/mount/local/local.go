// Package local holds, in bounded memory, the files that exist only on this node: editors' temporary
// files, new files that are not saved yet, and files renamed to a temporary name.
package local

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"

	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// Limits of what lives on this node only. Users other than root fill half of it.
const (
	maxLocalBytes = layout.MaxTotal
	maxLocalFiles = 4096
)

// ErrBecame tells that a local file has become an entry of the tree meanwhile.
var ErrBecame = errors.New("the temporary file was already saved or removed")

// Place is where a name hangs.
type Place struct {
	Parent uint64 // inode of the directory
	Name   string
}

// Places returns the names a change is about: the old one first, if it has one.
func Places(c tree.Change) []Place {
	_, name := layout.Split(c.Path)
	at := Place{Parent: c.Parent, Name: name}
	if c.Kind != tree.Renamed {
		return []Place{at}
	}
	_, name = layout.Split(c.From)
	return []Place{{Parent: c.FromParent, Name: name}, at}
}

// Kind says why a file is on this node only.
type Kind uint8

const (
	Pending   Kind = iota // a new file whose first content has not been saved yet
	Temporary             // a file with a name that editors save through
)

// A File exists on this node only: a temporary, or a new file whose
// first content has not been saved yet.
type File struct {
	ID      uint64
	User    uint32 // who made it
	at      Place
	Kind    Kind
	named   bool // can be looked up
	data    []byte
	mtime   int64
	inode   uint64 // the entry of the tree that it has become; 0 = none
	lookups uint64
	opens   int
	opener  uint32 // thread that made it, or opened it last to write
	removed bool   // has lost its name before it was saved
	waits   bool   // for its first save
}

// Store holds the local files and the departures.
type Store struct {
	mu       sync.Mutex // guards what follows, and the fields of every File
	next     uint64
	byID     map[uint64]*File
	named    map[Place]*File
	numbers  numbers
	departed map[Place]Departure
	pending  map[Place]int   // files that are being written for the first time
	claimed  map[Place]*File // those of them that were created exclusively
	bytes    int             // of named files
	changes  uint64          // of what listings show
}

// New returns an empty store whose files are numbered from first.
func New(first uint64) *Store {
	return &Store{next: first, byID: map[uint64]*File{}, named: map[Place]*File{}, numbers: newNumbers(), departed: map[Place]Departure{}, pending: map[Place]int{}, claimed: map[Place]*File{}}
}

// State numbers what can be seen in listings.
func (l *Store) State() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changes
}

// Get returns a local file and what it has become.
func (l *Store) Get(id uint64) (f *File, inode uint64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f, ok = l.byID[id]; ok {
		inode = f.inode
	}
	return f, inode, ok
}

// Create makes an empty local file that a thread of a user has open and the kernel knows.
func (l *Store) Create(at Place, kind Kind, user, opener uint32, now int64) (*File, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	named := kind == Temporary
	if named && len(l.named) >= share(maxLocalFiles, user) {
		return nil, tree.ErrNoSpace
	}
	f := &File{ID: l.next, User: user, at: at, Kind: kind, named: named, mtime: now, lookups: 1, opens: 1, opener: opener}
	l.next++
	l.byID[f.ID] = f
	if !named {
		l.pending[at]++
		f.waits = true
	} else {
		l.unname(at)
		l.named[at] = f
		l.changes++
	}
	return f, nil
}

// share is how much of a limit counts for a user.
func share(limit int, user uint32) int {
	if user == 0 {
		return limit
	}
	return limit / 2
}

// Claim lets the program that has created f use its name before it is saved.
func (l *Store) Claim(f *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.claimed[f.at] = f
}

// Claimed finds a new file by its name, if it was made by a thread for which is is
// true, and counts the lookup.
func (l *Store) Claimed(at Place, is func(opener uint32) bool) (*File, bool) {
	l.mu.Lock()
	f, ok := l.claimed[at]
	l.mu.Unlock()
	if !ok || !is(f.opener) {
		return nil, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.claimed[at] != f {
		return nil, false
	}
	f.lookups++
	return f, true
}

// Remove takes its name from a new file that was not saved yet.
func (l *Store) Remove(f *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.removed = true
	l.unclaim(f)
}

// IsRemoved reports whether f has lost its name before it was saved.
func (l *Store) IsRemoved(f *File) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return f.removed
}

func (l *Store) unclaim(f *File) {
	if l.claimed[f.at] == f {
		delete(l.claimed, f.at)
	}
}

// Lookup finds a temporary and counts the lookup.
func (l *Store) Lookup(at Place) (*File, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, ok := l.named[at]
	if ok {
		f.lookups++
	}
	return f, ok
}

// Has reports whether there is a temporary at a place.
func (l *Store) Has(at Place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.named[at]
	return ok
}

// IsOf reports whether a user has made the temporary at a place.
func (l *Store) IsOf(at Place, user uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, ok := l.named[at]
	return ok && f.User == user
}

// An Item is a temporary in a listing.
type Item struct {
	ID   uint64
	Name string
}

// List returns the names of the temporaries in a directory, in byte order, and
// the names that are hidden there.
func (l *Store) List(parent uint64) (temporaries []Item, hidden map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, f := range l.named {
		if at.Parent == parent {
			temporaries = append(temporaries, Item{f.ID, at.Name})
		}
	}
	for at := range l.departed {
		if at.Parent == parent {
			if hidden == nil {
				hidden = map[string]bool{}
			}
			hidden[at.Name] = true
		}
	}
	slices.SortFunc(temporaries, func(a, b Item) int { return strings.Compare(a.Name, b.Name) })
	return temporaries, hidden
}

// Snapshot returns the content and time of f as they are now.
func (l *Store) Snapshot(f *File) (data []byte, mtime int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(f.data), f.mtime
}

// Stat returns the size and time of f as they are now, and where it is.
func (l *Store) Stat(f *File) (size int, mtime int64, at Place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(f.data), f.mtime, f.at
}

// Edit replaces the content of a temporary by what change makes of it.
func (l *Store) Edit(f *File, now int64, change func([]byte) ([]byte, error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.inode != 0 {
		return ErrBecame
	}
	data, err := change(f.data)
	if err != nil {
		return err
	}
	if more := len(data) - len(f.data); f.named {
		if more > 0 && l.bytes+more > share(maxLocalBytes, f.User) {
			return tree.ErrNoSpace
		}
		l.bytes += more
	}
	f.data, f.mtime = data, now
	return nil
}

// SetTime sets the modification time of f.
func (l *Store) SetTime(f *File, mtime int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.mtime = mtime
}

// Unlink takes a temporary's name away; open handles keep the content.
func (l *Store) Unlink(at Place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unname(at)
}

// unname is unlink for callers that hold the lock.
func (l *Store) unname(at Place) bool {
	f, ok := l.named[at]
	if !ok {
		return false
	}
	delete(l.named, at)
	l.changes++
	l.bytes -= len(f.data)
	f.named = false
	l.collect(f)
	return true
}

// DropDir forgets the temporaries in a directory that is no more.
func (l *Store) DropDir(parent uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at := range l.named {
		if at.Parent == parent {
			l.unname(at)
		}
	}
}

// Rename gives a temporary another temporary name.
func (l *Store) Rename(from, to Place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, ok := l.named[from]
	if !ok {
		return false
	}
	if from != to {
		l.unname(to)
		delete(l.named, from)
		f.at = to
		l.named[to] = f
		l.changes++
	}
	return true
}

// Become notes that f is now the entry inode: whoever still has f, has that.
func (l *Store) Become(f *File, inode uint64, isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.numbers.become(f, inode, isNew)
	l.arrived(f)
	if f.named && l.named[f.at] == f {
		delete(l.named, f.at)
		l.changes++
		l.bytes -= len(f.data)
	}
	l.unclaim(f)
	f.named, f.inode, f.data = false, inode, nil
	l.collect(f)
}

// arrived notes that a new file was saved, or never will be.
func (l *Store) arrived(f *File) {
	if !f.waits {
		return
	}
	f.waits = false
	if l.pending[f.at]--; l.pending[f.at] == 0 {
		delete(l.pending, f.at)
	}
}

// Open counts a handle of f, which is a writer's if a thread is given.
func (l *Store) Open(f *File, writer uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.opens++
	if writer != 0 {
		f.opener = writer
	}
}

// At returns where f is, or was when it had a name.
func (l *Store) At(f *File) Place {
	l.mu.Lock()
	defer l.mu.Unlock()
	return f.at
}

// Release takes a handle of f back.
func (l *Store) Release(f *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.opens--
	l.collect(f)
}

// Forget takes back the kernel's lookups of a file.
func (l *Store) Forget(id, lookups uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f, ok := l.byID[id]; ok {
		f.lookups -= min(lookups, f.lookups)
		l.collect(f)
	}
}

// collect drops a file that nobody can reach any more.
func (l *Store) collect(f *File) {
	if f.named || f.lookups > 0 || f.opens > 0 || l.byID[f.ID] != f {
		return
	}
	delete(l.byID, f.ID)
	l.unclaim(f)
	l.numbers.forget(f)
	l.arrived(f)
}

// IsUnsettled reports whether a name is about to appear or to disappear by the
// doing of this node, so that the kernel must not rely on what it is told of it.
func (l *Store) IsUnsettled(at Place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, departed := l.departed[at]
	return departed || l.pending[at] > 0 || l.numbers.isMoving(at)
}
