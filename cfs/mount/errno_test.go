package mount

import (
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"etcpve/cfs/consensus"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/tree"

	"golang.org/x/sys/unix"
)

// TestRefusedIsNotUncertain: without quorum nothing happens, but what was on its way when
// the quorum went may still.
func TestRefusedIsNotUncertain(t *testing.T) {
	r := newRig(t)
	for _, c := range []struct {
		fails error
		want  syscall.Errno
	}{{consensus.ErrNoQuorum, syscall.EACCES}, {consensus.ErrUncertain, syscall.EINPROGRESS}} {
		r.fails = c.fails
		r.write("x.tmp.1", "text")
		for what, err := range map[string]error{
			"mkdir": os.Mkdir(r.path("d"), 0o755), "rename": os.Rename(r.path("x.tmp.1"), r.path("x")), "save": os.WriteFile(r.path("f"), []byte("text"), 0o640),
		} {
			if !isErrno(err, c.want) {
				t.Errorf("%s after %v: %v; want %v", what, c.fails, err, c.want)
			}
		}
	}
}

func TestAClientRecognizesALostQuorumAfterItsReturn(t *testing.T) {
	r := newRig(t)
	r.write("a", "1")
	if err := os.MkdirAll(r.path("priv/lock/held"), 0o700); err != nil {
		t.Fatal(err)
	}
	r.lost.Store(true)
	withoutQuorum := []error{
		os.WriteFile(r.path("a"), []byte("2"), 0), os.WriteFile(r.path("b"), []byte("2"), 0), os.Truncate(r.path("a"), 0),
		os.Mkdir(r.path("d"), 0), os.Remove(r.path("a")), os.Rename(r.path("a"), r.path("c")),
	}
	r.lost.Store(false)
	// A real exec could deadlock: this process serves the mount, and its garbage collector waits for the vfork.
	notExecutable := &os.PathError{Op: "fork/exec", Path: r.path("a"), Err: unix.Access(r.path("a"), unix.X_OK)}
	withQuorum := []error{
		os.Remove(r.path(".members")), notExecutable,
		os.Rename(r.path("priv/lock/held"), r.path("priv/lock/other")), os.Chtimes(r.path("priv/lock/held"), time.Unix(0, 0), time.Unix(0, 0)),
	}
	for want, failures := range map[bool][]error{true: withoutQuorum, false: withQuorum} {
		for _, err := range failures {
			if got := pvefs.At(r.path("")).IsDueToQuorum(err); got != want || !isErrno(err, syscall.EACCES) {
				t.Errorf("IsDueToQuorum(%v) = %t, want EACCES and %t", err, got, want)
			}
		}
	}
}

// TestAFullDiskFailsTheWrite: a shell does not look at what close returns.
func TestAFullDiskFailsTheWrite(t *testing.T) {
	full := atomic.Bool{}
	r := newRigWith(t, func(c *Config) {
		c.Room = func() error {
			if full.Load() {
				return fmt.Errorf("disk: %w", tree.ErrNoSpace)
			}
			return nil
		}
	})
	r.write("f", "old")
	full.Store(true)
	for _, script := range []string{"echo text > f", "echo text >> f", "echo text > new", "set -C; echo text > other"} {
		if out, err := r.shell(script); err == nil {
			t.Errorf("%s: is acknowledged: %s", script, out)
		}
	}
	r.holds("f", "old")
	if names := r.tree.List(tree.Root); len(names) != 4 {
		t.Errorf("left: %v", names)
	}
	full.Store(false)
	r.write("f", "new")
}
