package mount

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/consensus"
	"etcpve/cfs/tree"

	"golang.org/x/sys/unix"
)

// TestASignalDoesNotAbandonASave signals a shell whose save waits for the cluster.
func TestASignalDoesNotAbandonASave(t *testing.T) {
	r := newRig(t)
	r.write("note", "old\n")
	r.hold = make(chan struct{})
	shell := exec.Command("bash", "-c", "trap : USR1; echo new >"+r.path("note"))
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the save waits", func() bool { return r.waiting.Load() > 0 })
	if err := shell.Process.Signal(unix.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	time.Sleep(500 * time.Millisecond) // as long as an election takes
	close(r.hold)
	if err := shell.Wait(); err != nil {
		t.Errorf("the shell: %v", err)
	}
	r.holds("note", "new\n")
}

// TestAWriterThatIsKilledEndsWithTheTimeout: its save waits as any other, and the failure is recorded.
func TestAWriterThatIsKilledEndsWithTheTimeout(t *testing.T) {
	r := newRig(t)
	r.write("note", "old\n")
	r.hold, r.fails = make(chan struct{}), consensus.ErrUncertain
	shell := exec.Command("bash", "-c", "echo new >"+r.path("note"))
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the save waits", func() bool { return r.waiting.Load() > 0 })
	if err := shell.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	close(r.hold) // the cluster's timeout
	inTime(t, "the end of the writer", patience, func() { shell.Wait() })
	if got := r.read(".rejected"); !strings.Contains(got, "note: "+errUncertain.Error()) {
		t.Errorf(".rejected has %q, want the save", got)
	}
}

// TestAFailureAtCloseIsInRejected saves with a shell, which ignores the result of close.
func TestAFailureAtCloseIsInRejected(t *testing.T) {
	r := newRig(t)
	r.write("note", "old\n")
	for _, c := range []struct {
		fails        error
		script, want string
	}{
		{consensus.ErrNoQuorum, "echo new >note", "note: no quorum"},
		{consensus.ErrUncertain, "echo more >>note", "note: " + errUncertain.Error()},
		{tree.ErrNoSpace, "echo new >other", "other: no space left"},
		{consensus.ErrNoQuorum, ": >note", "note: no quorum"},
	} {
		before := r.read(".rejected")
		r.fails = c.fails
		if out, err := r.shell(c.script); err != nil {
			t.Fatalf("%s: %v: %s", c.script, err, out)
		}
		if added := strings.TrimPrefix(r.read(".rejected"), before); strings.Count(added, "\n") != 1 || !strings.HasSuffix(added, " root "+c.want+"\n") {
			t.Errorf("%s: .rejected has gained %q, want one line with %q", c.script, added, c.want)
		}
	}
}
