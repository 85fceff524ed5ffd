package mount

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// TestTheFounderKeepsItsLocksAfterARestart: it took them as the writer 0, and would be fenced without them.
func TestTheFounderKeepsItsLocksAfterARestart(t *testing.T) {
	for writer, wantRenewed := range map[uint32]bool{1: true, 2: false} {
		r := newRigWith(t, func(c *Config) { c.Writer, c.IsFounder = writer, writer == 1 })
		r.apply(&command.Command{ID: 1, Node: "n1", Op: command.Mkdir, Path: "priv/lock/a"})
		eventually(t, "the lock is there", func() bool { _, err := os.Stat(r.path("priv/lock/a")); return err == nil })
		for range 2 {
			if err := os.Chtimes(r.path("priv/lock/a"), time.Now(), time.Now()); (err == nil) != wantRenewed {
				t.Errorf("writer %d: got %v, want renewed to be %t", writer, err, wantRenewed)
			}
		}
	}
}

func TestOnlyASmallAccessTimeAsksForALease(t *testing.T) {
	var last atomic.Pointer[command.Command]
	r := newRigWith(t, func(c *Config) { c.Proposer = recordingProposer{c.Proposer, &last} })
	r.mkdirs("priv/lock/a")
	for atime, want := range map[int64]string{25: "\x19", 119: "\x77", 0: "", 120: "", 256 + 25: "", time.Now().Unix(): ""} {
		before, _ := r.tree.Lookup("priv/lock/a")
		if err := os.Chtimes(r.path("priv/lock/a"), time.Unix(atime, 0), time.Now()); err != nil {
			t.Fatal(err)
		}
		if c := last.Load(); string(c.Data) != want || (c.Expect == before.Version) != (want != "") {
			t.Errorf("access time %d: got the lease %q for version %d, want %q for version %d", atime, c.Data, c.Expect, want, before.Version)
		}
	}
}

type recordingProposer struct {
	Proposer
	last *atomic.Pointer[command.Command]
}

func (p recordingProposer) Propose(ctx context.Context, c *command.Command) (tree.Result, error) {
	p.last.Store(c)
	return p.Proposer.Propose(ctx, c)
}
