package consensus

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// A leader that is lost at any moment between two of its heartbeats is replaced
// before the longest of Raft's own election timeouts is over.
func TestALostLeaderIsReplacedSoon(t *testing.T) {
	const most = 600 * time.Millisecond
	for _, size := range []int{3, 5} {
		for moment := time.Duration(0); moment < TickEvery; moment += TickEvery / 10 {
			inGroup(t, size, func(g *group) {
				time.Sleep(time.Duration(time.Now().UnixNano())%TickEvery + moment)
				lost := g.leader()
				begun := time.Now()
				g.isolate(lost.Status().ID, true)
				for !g.succeeded(lost) {
					if time.Sleep(time.Millisecond); time.Since(begun) > most {
						g.t.Fatalf("%d nodes, lost %v after a tick: no leader within %v", size, moment, most)
					}
				}
			})
		}
	}
}

// succeeded reports whether somebody else leads a majority.
func (g *group) succeeded(lost *machine) bool {
	for _, m := range g.others(lost) {
		if s := m.Status(); s.Leader == s.ID && s.Quorate {
			return true
		}
	}
	return false
}

// A leader that had lost sight of its majority has nothing to apply that would show its return.
func TestALeaderNoticesItsQuorumAgain(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		time.Sleep(time.Second) // virtual: all is applied
		l := g.leader()
		if err := l.inLoop(g.within(time.Second), func() error {
			l.silent = quorumTicks
			l.publishStatus(l.Status().Applied)
			return nil
		}); err != nil {
			g.t.Fatal(err)
		}
		if time.Sleep(3 * TickEvery); !l.Quorate() {
			g.t.Error("the leader hears all and has no quorum")
		}
	})
}

// TestAskingForVotesIsNoSignOfAMajority has a follower hear nothing of its leader but that.
func TestAskingForVotesIsNoSignOfAMajority(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		l := g.leader()
		follower, s := g.others(l)[0], l.Status()
		g.isolate(follower.opt.ID, true)
		ask := &raftpb.Message{Type: raftpb.MsgPreVote.Enum(), From: &s.ID, To: &follower.opt.ID, Term: new(s.Term + 1)}
		for range quorumTicks + 1 {
			if err := follower.take(g.t.Context(), ask); err != nil {
				t.Fatal(err)
			}
			time.Sleep(TickEvery)
		}
		if follower.Quorate() {
			t.Error("quorate without a leader")
		}
	})
}
