package mount

import (
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"etcpve/cfs/mount/local"

	"golang.org/x/sys/unix"
)

// requests collects what the kernel asks of a mount.
type requests struct {
	mu   sync.Mutex // guards list
	list []string
}

var request = regexp.MustCompile(`^rx \d+: ([A-Z_]+) `)

func (q *requests) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	// When the kernel forgets and releases is its own business.
	if m := request.FindSubmatch(line); m != nil && !strings.Contains(string(m[1]), "FORGET") && string(m[1]) != "RELEASE" {
		q.list = append(q.list, string(m[1]))
	}
	return len(line), nil
}

func (q *requests) take() []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.list
	q.list = nil
	return list
}

// quiet waits until the kernel was told of everything.
func (r *rig) quiet() {
	told := make(chan struct{})
	r.m.queue.put(news{name: &local.Place{Parent: 1 << 40}, told: func() { close(told) }})
	<-told
}

// TestASaveThatNobodyWatchesRingsNoBell: what is watched is found out after the saves, and
// whoever does hears of them.
func TestASaveThatNobodyWatchesRingsNoBell(t *testing.T) {
	q := &requests{}
	var found atomic.Pointer[watchedInodes]
	found.Store(&watchedInodes{})
	r := newRigWith(t, func(c *Config) {
		c.requests = log.New(q, "", 0)
		c.look = func(uint64) watchedInodes { return *found.Load() }
	})
	r.mkdirs("d")
	r.write("d/first", "text") // before anybody has looked
	looked := func(since time.Time) bool {
		r.m.watchers.mu.Lock()
		defer r.m.watchers.mu.Unlock()
		return r.m.watchers.at.After(since) && len(r.m.watchers.saves) == 0
	}
	eventually(t, "a look", func() bool { return looked(time.Time{}) })
	dir := r.m.number(mustLookup(t, r, "d"))
	for _, c := range []struct {
		name  string
		found watchedInodes
		rings bool
	}{
		{"nobody", watchedInodes{}, false},
		{"somebody elsewhere", watchedInodes{dir + 1000: true}, false},
		{"somebody new", watchedInodes{dir: true}, true},
		{"somebody known", watchedInodes{dir: true}, true},
	} {
		found.Store(&c.found)
		r.quiet()
		q.take()
		begin := time.Now()
		r.write("d/"+c.name, "text")
		if c.name != "somebody known" {
			eventually(t, "a look", func() bool { return looked(begin) })
		}
		if c.rings {
			eventually(t, "the bell", func() bool { return slices.Contains(q.take(), "SETATTR") })
		} else if r.quiet(); slices.Contains(q.take(), "SETATTR") {
			t.Errorf("%s: the bell rings", c.name)
		}
	}
}

// TestASaveTakesFewRequests counts what the kernel asks for each way to save and to read,
// with what the bell causes where somebody watches. More is slower for everybody, at each
// save.
func TestASaveTakesFewRequests(t *testing.T) {
	for _, isWatched := range []bool{true, false} {
		q := &requests{}
		r := newRigWith(t, func(c *Config) {
			c.requests = log.New(q, "", 0)
			c.look = func(uint64) watchedInodes { return map[bool]watchedInodes{true: nil, false: {}}[isWatched] }
		})
		r.mkdirs("d")
		r.m.watchers.find(0)
		for _, c := range waysToSave(t, r) {
			want := c.want
			if !isWatched {
				want = c.unwatched
			}
			// The first round finds nothing in the kernel's memory, and neither does one whose
			// predecessor's file was released late.
			var got []string
			for round := 0; round < 100 && (round < 2 || len(got) > len(strings.Fields(want))); round++ {
				if c.before != nil {
					c.before(round)
				}
				r.quiet()
				q.take()
				c.do(round)
				r.quiet()
				got = q.take()
			}
			if len(got) > len(strings.Fields(want)) {
				t.Errorf("%s (watched: %v): %s\nneeds no more than %s", c.what, isWatched, strings.Join(got, " "), want)
			}
		}
	}
}

type wayToSave struct {
	what            string
	before, do      func(round int)
	want, unwatched string // requests
}

func waysToSave(t *testing.T, r *rig) []wayToSave {
	plain := func(name string, flags int) {
		fd, err := unix.Open(r.path(name), flags|unix.O_WRONLY, 0o640)
		must(t, err)
		unix.Write(fd, []byte("text\n"))
		must(t, unix.Close(fd))
	}
	return []wayToSave{
		{"new file", nil, func(i int) { plain(fmt.Sprint("d/a", i), unix.O_CREAT|unix.O_TRUNC) },
			"LOOKUP CREATE WRITE FLUSH GETATTR LOOKUP SETATTR", "GETATTR LOOKUP CREATE WRITE FLUSH"},
		{"exclusively", nil, func(i int) { plain(fmt.Sprint("d/b", i), unix.O_CREAT|unix.O_EXCL) },
			"LOOKUP CREATE WRITE FLUSH GETATTR LOOKUP SETATTR", "GETATTR LOOKUP CREATE WRITE FLUSH"},
		{"overwritten", nil, func(int) { plain("d/a0", unix.O_TRUNC) }, "OPEN WRITE FLUSH SETATTR", "OPEN WRITE FLUSH"},
		{"temporary name", nil, func(i int) {
			plain("d/c.tmp.1", unix.O_CREAT)
			must(t, unix.Rename(r.path("d/c.tmp.1"), r.path("d/c")))
		}, "GETATTR LOOKUP CREATE WRITE FLUSH GETATTR LOOKUP LOOKUP RENAME", "GETATTR LOOKUP CREATE WRITE FLUSH GETATTR LOOKUP LOOKUP RENAME"},
		{"read", nil, func(int) { os.ReadFile(r.path("d/a0")) }, "OPEN GETATTR READ READ", "OPEN GETATTR READ READ"},
		{"mkdir", nil, func(i int) { must(t, unix.Mkdir(r.path(fmt.Sprint("d/d", i)), 0o755)) }, "GETATTR LOOKUP MKDIR", "GETATTR LOOKUP MKDIR"},
		{"rmdir", func(int) { must(t, unix.Mkdir(r.path("d/e"), 0o755)) }, func(int) { must(t, unix.Rmdir(r.path("d/e"))) }, "GETATTR RMDIR", "GETATTR RMDIR"},
	}
}

// TestAttributesAreTrueAfterEachSave compares what stat says, in the middle of and after saves
// of which the kernel is not told, with what was saved.
func TestAttributesAreTrueAfterEachSave(t *testing.T) {
	r := newRigWith(t, func(c *Config) { c.look = func(uint64) watchedInodes { return watchedInodes{} } })
	r.mkdirs("d")
	r.m.watchers.find(0)
	check := func(round int, name string) {
		t.Helper()
		var s unix.Stat_t
		must(t, unix.Stat(r.path(name), &s))
		e, _ := r.tree.Get(mustLookup(t, r, name))
		if s.Size != int64(len(e.Data)) || s.Mtim.Sec != e.Mtime || uint64(s.Ctim.Nsec) != e.Version%1e9 {
			t.Errorf("round %d: %s has %d bytes of %d, time %d.%09d; want %d bytes of %d, version %d",
				round, name, s.Size, s.Mtim.Sec, s.Ctim.Sec, s.Ctim.Nsec, len(e.Data), e.Mtime, e.Version)
		}
	}
	for i := range 60 {
		name := fmt.Sprint("d/f", i/4) // made, and saved three times
		fd, err := unix.Open(r.path(name), unix.O_CREAT|unix.O_TRUNC|unix.O_WRONLY, 0o640)
		must(t, err)
		if i%3 > 0 { // somebody looks meanwhile
			os.Stat(r.path(name))
		}
		if i%5 > 0 { // else it is empty
			_, err = unix.Write(fd, make([]byte, 1+i))
			must(t, err)
		}
		if i%3 > 1 {
			os.Stat(r.path(name))
		}
		must(t, unix.Close(fd))
		if i%5 == 0 {
			r.quiet() // of this one the kernel is told
		}
		check(i, name)
		r.quiet()
		check(i, "d")
	}
}

// TestAStatusIsReadWithoutAWalk: the kernel keeps the directories on the way, but never the status itself.
func TestAStatusIsReadWithoutAWalk(t *testing.T) {
	q := &requests{}
	r := newRigWith(t, func(c *Config) { c.requests = log.New(q, "", 0) })
	r.mkdirs("nodes/other", "nodes/other/a")
	const name = ".status/nodes/other/a/b"
	lookups := 0
	for round := range 100 { // on a busy machine, the directories may have expired in between
		want := strings.Repeat("x", round+1) + "\n"
		r.write(name, want)
		q.take()
		if got := r.read(name); got != want {
			t.Fatalf("got the status %q, want %q", got, want)
		}
		if lookups = strings.Count(strings.Join(q.take(), " "), "LOOKUP"); lookups == 1 && round > 0 {
			return
		}
	}
	t.Errorf("got %d lookups, want 1", lookups)
}
