package mount

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/tree"

	"golang.org/x/sys/unix"
)

// group puts the commands of several nodes in one order. Each node applies them in its
// own time, so what it compares with may be old.
type group struct {
	mu    sync.Mutex // guards what follows
	log   []*command.Command
	more  *sync.Cond
	ended bool
}

// newGroup returns the mounts of nodes that have the same tree.
func newGroup(t *testing.T, size int) (rigs []*rig) {
	g := &group{}
	g.more = sync.NewCond(&g.mu)
	for i := range size {
		r := newRig(t)
		r.group = g
		rigs = append(rigs, r)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			g.follow(r.order, rand.New(rand.NewPCG(1, uint64(i))))
		}()
		t.Cleanup(func() { // before the mount is closed
			g.mu.Lock()
			g.ended = true
			g.more.Broadcast()
			g.mu.Unlock()
			<-ended
		})
	}
	return rigs
}

// follow applies the commands on one node.
func (g *group) follow(o *order, late *rand.Rand) {
	for next := 0; ; next++ {
		g.mu.Lock()
		for next == len(g.log) && !g.ended {
			g.more.Wait()
		}
		if next == len(g.log) {
			g.mu.Unlock()
			return
		}
		c := g.log[next]
		g.mu.Unlock()
		time.Sleep(time.Duration(late.IntN(300)) * time.Microsecond)
		r := o.apply(c)
		if answer, own := o.asked.LoadAndDelete(c); own {
			answer.(chan tree.Result) <- r
		}
	}
}

func (g *group) propose(o *order, c *command.Command) tree.Result {
	answer := make(chan tree.Result, 1)
	o.asked.Store(c, answer)
	g.mu.Lock()
	g.log = append(g.log, c)
	g.more.Broadcast()
	g.mu.Unlock()
	return <-answer
}

// TestNoEditIsLost has many programs on three nodes change one file at once.
func TestNoEditIsLost(t *testing.T) {
	const writers, edits = 4, 20
	rigs := newGroup(t, 3)
	var all sync.WaitGroup
	for n, r := range rigs {
		for w := range writers {
			all.Go(func() {
				for i := range edits {
					err := pvefs.At(r.dir).Edit(t.Context(), "log", func(old []byte) ([]byte, error) {
						return fmt.Appendf(old, "%d-%d-%d\n", n, w, i), nil
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	all.Wait()
	last := uint64(0)
	for _, r := range rigs {
		last = max(last, r.tree.Index())
	}
	for n, r := range rigs {
		count := map[string]int{}
		eventually(t, "the last edit", func() bool { return r.tree.Index() >= last })
		for line := range strings.Lines(r.read("log")) {
			count[line]++
		}
		if len(count) != len(rigs)*writers*edits {
			t.Errorf("node %d has %d of %d edits", n+1, len(count), len(rigs)*writers*edits)
		}
	}
}

// TestSaveOnlyOverWhatWasRead changes a file between the moment in which it was read and
// the one in which it is saved, in every way.
func TestSaveOnlyOverWhatWasRead(t *testing.T) {
	const file, text = "nodes/n1/qemu-server/100.conf", "cores: 1\n"
	r := newRig(t)
	r.mkdirs("nodes/n2", "nodes/n2/qemu-server")
	for _, c := range []struct {
		name, read string
		meanwhile  func()
		want       error
	}{
		{"untouched", text, func() {}, nil},
		{"saved by another node", text, func() { r.remote(command.Write, file, "", "cores: 2\n") }, unix.EAGAIN},
		{"saved as it was", text, func() { r.remote(command.Write, file, "", text) }, nil},
		{"touched", text, func() { r.remote(command.Touch, file, "", "") }, nil},
		{"removed", text, func() { r.remote(command.Remove, file, "", "") }, unix.EAGAIN},
		{"guest moved", text, func() { r.remote(command.Rename, file, "nodes/n2/qemu-server/100.conf", "") }, unix.EAGAIN},
		{"renamed to a temporary name", text, func() { must(t, os.Rename(r.path(file), r.path(file+"~"))) }, unix.EAGAIN},
		{"made by somebody", "", func() {}, unix.EAGAIN},
		{"not there", "", func() { r.remote(command.Remove, file, "", "") }, nil},
		{"empty", "", func() { r.remote(command.Write, file, "", "") }, nil},
		{"not there, guest elsewhere", "", func() { r.remote(command.Rename, file, "nodes/n2/qemu-server/100.conf", "") }, unix.EEXIST},
		{"claimed by another node", "", func() {
			r.remote(command.Remove, file, "", "")
			claim(t, r, file)
		}, nil},
		{"another guest's VMID is claimed", "", func() {
			r.remote(command.Remove, file, "", "")
			claim(t, r, "nodes/n2/qemu-server/100.conf")
		}, unix.EEXIST},
		{"only away", "", func() { must(t, os.Rename(r.path(file), r.path(file+"~"))) }, nil},
	} {
		for _, left := range r.tree.Claims() {
			r.remote(command.Remove, left.Path, "", "")
		}
		// By this mount, the kernel might not know yet that it is there.
		if _, moved := r.tree.Lookup("nodes/n2/qemu-server/100.conf"); moved {
			r.remote(command.Remove, "nodes/n2/qemu-server/100.conf", "", "")
		}
		must(t, pvefs.At(r.dir).Save(file, []byte(text)))
		digest := sha1.Sum([]byte(c.read))
		name := r.path(file + ".over." + hex.EncodeToString(digest[:]))
		must(t, os.WriteFile(name, []byte("memory: 700\n"), 0o640))
		c.meanwhile()
		if err := os.Rename(name, r.path(file)); !errors.Is(err, c.want) {
			t.Errorf("%s: %v; want %v", c.name, err, c.want)
		}
		if _, err := os.Stat(name); (err == nil) != (c.want != nil) {
			t.Errorf("%s: the draft: %v", c.name, err)
		}
	}
}

// TestOverIsCheckedInOrder lets the node compare with what is old already: another
// node's save is ordered first, but not applied here.
func TestOverIsCheckedInOrder(t *testing.T) {
	for _, c := range []struct {
		name, before, theirs string
		want                 error
	}{
		{"changed", "a", "b", pvefs.ErrChanged}, {"made", "", "b", pvefs.ErrChanged}, {"the same", "a", "a", nil},
	} {
		r := newRig(t)
		if c.before != "" {
			r.write("f", c.before)
		}
		r.first = &command.Command{Op: command.Write, Path: "f", Data: []byte(c.theirs), Node: "far"}
		err := pvefs.At(r.dir).SaveOver("f", []byte(c.before), []byte("ours"))
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v; want %v", c.name, err, c.want)
		}
		if want := map[bool]string{true: "ours", false: c.theirs}[c.want == nil]; r.read("f") != want {
			t.Errorf("%s: %q; want %q", c.name, r.read("f"), want)
		}
	}
}

// claim has another node claim a name.
func claim(t *testing.T, r *rig, path string) {
	t.Helper()
	must(t, r.apply(&command.Command{ID: uint64(time.Now().UnixNano()), Op: command.Write, Path: path, Time: tree.Claimed, Exclusive: true, Writer: 2}).Err)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
