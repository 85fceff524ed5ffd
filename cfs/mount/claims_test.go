package mount

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/tree"

	"golang.org/x/sys/unix"
)

// TestARefusedNewFileLeavesNothing saves new files in the ways people do, and watches
// what another node sees of them meanwhile.
func TestARefusedNewFileLeavesNothing(t *testing.T) {
	r := newRig(t)
	bad, good := t.TempDir()+"/bad", t.TempDir()+"/good"
	must(t, os.WriteFile(bad, []byte("name: a\nmemory 512\n"), 0o640))
	must(t, os.WriteFile(good, []byte("name: a\nmemory: 512\n"), 0o640))
	const file = "nodes/n1/qemu-server/101.conf"
	r.mu.Lock()
	r.onCommit = func(c *command.Command) {
		if e, ok := r.tree.Lookup(file); ok && len(e.Data) == 0 {
			t.Errorf("%v: an empty file can be seen", c.Op)
		}
	}
	r.mu.Unlock()
	for _, script := range []string{
		"cp FROM FILE", "install -m 640 FROM FILE", "cp FROM copy; mv copy FILE", "cat FROM > FILE", "dd if=FROM of=FILE", "tee FILE < FROM",
		"set -C; cat FROM > FILE", "cp FROM FILE.tmp.1; mv FILE.tmp.1 FILE", "mkdir -p d; cp FROM d/101.conf; cp -r d/. nodes/n1/qemu-server",
		`python3 -c 'import sys; f = open("FILE", "x"); f.write(open("FROM").read()); f.close()'`,
	} {
		if strings.HasPrefix(script, "python3") {
			if _, err := exec.LookPath("python3"); err != nil {
				continue
			}
		}
		script = strings.ReplaceAll(script, "FILE", file)
		out, err := r.shell(strings.ReplaceAll(script, "FROM", bad))
		if err == nil {
			t.Errorf("%s: is not refused: %s", script, out)
		}
		if _, err := os.Stat(r.path(file)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: left a file: %v", script, err)
		}
		if _, guests := r.tree.Guests(); len(guests) > 0 || len(r.tree.Claims()) > 0 {
			t.Errorf("%s: left guests %v, claims %v", script, guests, r.tree.Claims())
		}
		if out, err := r.shell(strings.ReplaceAll(script, "FROM", good)); err != nil {
			t.Errorf("%s: %v: %s", script, err, out)
		}
		r.holds(file, "name: a\nmemory: 512\n")
		r.shell("rm -rf copy d " + file)
	}
}

// TestExclusiveCreationHasOneWinner races for names from several nodes, as scripts do
// that use files as locks.
func TestExclusiveCreationHasOneWinner(t *testing.T) {
	const names = 100
	rigs := newGroup(t, 3)
	var winners [names]atomic.Int32
	var all sync.WaitGroup
	for n, r := range rigs {
		for range 2 {
			all.Go(func() {
				for i := range names {
					f, err := os.OpenFile(r.path(fmt.Sprint("lock", i)), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
					if errors.Is(err, os.ErrExist) {
						continue
					}
					if err != nil {
						t.Error(err)
						return
					}
					winners[i].Add(1)
					if i%2 == 0 {
						fmt.Fprint(f, n)
					}
					if err := f.Close(); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	all.Wait()
	for i := range winners {
		if n := winners[i].Load(); n != 1 {
			t.Errorf("name %d has %d winners", i, n)
		}
	}
	for _, r := range rigs {
		eventually(t, "all files", func() bool { return len(r.tree.List(tree.Root)) == names+3 && len(r.tree.Claims()) == 0 })
	}
}

// TestAClaimedNameIsItsMakers: who creates a file exclusively may use its name before
// anything is saved.
func TestAClaimedNameIsItsMakers(t *testing.T) {
	r := newRig(t)
	create := func(name string) *os.File {
		f, err := os.OpenFile(r.path(name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
		must(t, err)
		f.WriteString("text")
		return f
	}
	f := create("a")
	if _, err := os.Stat(r.path("a")); err != nil {
		t.Error(err)
	}
	if out, err := exec.Command("stat", r.path("a")).CombinedOutput(); err == nil {
		t.Errorf("others see it: %s", out)
	}
	must(t, os.Rename(r.path("a"), r.path("b")))
	f.WriteString("s")
	must(t, f.Close())
	r.holds("b", "texts")
	if _, ok := r.tree.Lookup("a"); ok {
		t.Error("it has two names")
	}

	f = create("c")
	must(t, os.Remove(r.path("c")))
	create("c").Close() // another one
	must(t, f.Close())
	r.holds("c", "text")
	must(t, os.Remove(r.path("c")))
	f = create("c")
	must(t, os.Remove(r.path("c")))
	must(t, f.Close())
	if _, err := os.Stat(r.path("c")); !errors.Is(err, os.ErrNotExist) || len(r.tree.Claims()) > 0 {
		t.Errorf("a file that was removed is back: %v, %v", err, r.tree.Claims())
	}
}

// TestClaimsEnd: what nobody has any more keeps nobody from making the file.
func TestClaimsEnd(t *testing.T) {
	var ahead atomic.Int64
	r := newRigWith(t, func(c *Config) {
		c.Writer, c.Now = 1, func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	left := func(path string, writer uint32) {
		must(t, r.apply(&command.Command{ID: uint64(time.Now().UnixNano()), Op: command.Write, Path: path, Time: tree.Claimed, Exclusive: true, Writer: writer}).Err)
	}
	left("mine", 1)
	left("theirs", 2)
	f, err := os.OpenFile(r.path("held"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	must(t, err)
	has := func() (names string) {
		for _, c := range r.tree.Claims() {
			names += c.Path + " "
		}
		return names
	}
	if _, err := os.OpenFile(r.path("theirs"), os.O_CREATE|os.O_EXCL, 0o640); !errors.Is(err, syscall.EEXIST) {
		t.Errorf("a second claim: %v", err)
	}
	r.m.tendClaims()
	ahead.Store(int64(forgotten))
	r.m.tendClaims()
	if has() != "theirs held " {
		t.Errorf("a moment later: %s", has())
	}
	held := func() uint64 { c, _ := r.tree.Claim(tree.Root, "held"); return c.Version }
	before := held()
	ahead.Store(int64(layout.LockLifetime/2 + forgotten))
	r.m.tendClaims()
	if held() == before {
		t.Error("a claim is not renewed")
	}
	ahead.Store(int64(layout.LockLifetime + forgotten))
	r.m.tendClaims()
	if has() != "held " {
		t.Errorf("at last: %s", has())
	}
	must(t, f.Close())
	r.holds("held", "")

	r.mkdirs("d")
	left("d/theirs", 2)
	if err := unix.Rmdir(r.path("d")); err != nil {
		t.Errorf("a directory that looks empty: %v", err)
	}
}

func TestADraftCreatesAGuestWithoutAClaim(t *testing.T) {
	r := newRig(t)
	create := func(path string) error { return pvefs.At(r.dir).Create(path, []byte("lock: create\n")) }
	var err error
	if commits := r.commitsOf(func() { err = create("nodes/n1/qemu-server/100.conf") }); err != nil || commits != 1 {
		t.Errorf("got %d commits and the error %v, want one commit", commits, err)
	}
	claimed, err := os.OpenFile(r.path("nodes/n1/lxc/101.conf"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		t.Fatal(err)
	}
	defer claimed.Close()
	for _, taken := range []string{"qemu-server/100.conf", "lxc/100.conf", "lxc/101.conf", "qemu-server/101.conf"} {
		if err := create("nodes/n1/" + taken); !errors.Is(err, os.ErrExist) {
			t.Errorf("%s: got %v, want that it exists", taken, err)
		}
	}
}
