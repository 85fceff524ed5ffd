package consensus

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const (
	// streakGap is how far the rounds of a streak are apart at most, and for how long a message stays back.
	streakGap = 5 * time.Millisecond
	// streakBegins is after how many rounds with new entries.
	streakBegins = 8
	// streakRests is for how long there is none after a message has stayed back in vain: somebody
	// may wait for each save to show on another node before making the next.
	streakRests = 100 * time.Millisecond
	// streakRestsMost limits the rest, which is eight times as long each time it happens again in a row.
	streakRestsMost = 64 * streakRests
)

// A streak is saves that follow each other closely, as when a directory is copied. Meanwhile a
// leader keeps back the messages that no save waits for, and they go as one with the next:
// the news of a commit, and entries for voters beyond a majority. To Raft the network is slow.
type streak struct {
	rounds int
	last   time.Time // of those
	resume time.Time
	rest   time.Duration     // the last one; 0 if messages have stayed back with success since
	asked  map[uint64]uint64 // tick of the last proposal of each other node

	kept  []*raftpb.Message
	due   <-chan time.Time // nil if nothing was kept since it last was
	since time.Time        // when that began
}

// count notes a round with new entries.
func (s *streak) count() {
	now := time.Now()
	if now.Sub(s.last) > streakGap || now.Before(s.resume) {
		s.rounds = 0
	}
	s.rounds, s.last = s.rounds+1, now
}

// release returns what was kept, when it is due.
func (s *streak) release() (kept []*raftpb.Message) {
	if s.last.After(s.since) {
		s.rest = 0
	} else {
		s.rest = min(max(8*s.rest, streakRests), streakRestsMost)
		s.rounds, s.resume = 0, time.Now().Add(s.rest)
	}
	kept, s.kept, s.due = s.kept, nil, nil
	return kept
}

// pressing returns the messages that go now, of those of a round and those that were kept.
func (n *Node) pressing(round []*raftpb.Message) (now []*raftpb.Message) {
	s := &n.streak
	all := merged(append(s.kept, round...))
	if s.kept = nil; len(all) == 0 || s.rounds < streakBegins || !n.leads() || time.Since(s.last) > streakGap {
		return all
	}
	needed := n.needed()
	presses := map[uint64]bool{} // by receiver, whose messages keep their order
	for _, m := range all {
		isNeeded, isVoter := needed[m.GetTo()]
		if m.GetType() != raftpb.MsgApp || !isVoter || n.asks(m.GetTo()) || isNeeded && len(m.Entries) > 0 {
			presses[m.GetTo()] = true
		}
	}
	for _, m := range all {
		if presses[m.GetTo()] {
			now = append(now, m)
		} else {
			m.Entries = slices.Clone(m.Entries) // another leader may overwrite the log
			s.kept = append(s.kept, m)
		}
	}
	if len(s.kept) > 0 && s.due == nil {
		s.due, s.since = time.After(streakGap), time.Now()
	}
	return now
}

// asks reports whether saves are made on another node, which wait for the news of their commit.
func (n *Node) asks(id uint64) bool {
	tick, ok := n.streak.asked[id]
	return ok && n.ticks <= tick+1
}

// needed says of each voter that follows whether it is of the majority that the leader counts on:
// those that ask, and then those that have confirmed most. One that fails falls behind.
func (n *Node) needed() map[uint64]bool {
	type voter struct{ id, asks, match uint64 }
	var voters []voter
	n.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id != n.opt.ID && !p.IsLearner && p.State == tracker.StateReplicate {
			v := voter{id: id, match: p.Match}
			if n.asks(id) {
				v.asks = 1
			}
			voters = append(voters, v)
		}
	})
	slices.SortStableFunc(voters, func(a, b voter) int { return cmp.Or(cmp.Compare(b.asks, a.asks), cmp.Compare(b.match, a.match)) })
	needed := map[uint64]bool{}
	for i, v := range voters {
		needed[v.id] = i < len(n.members.GetVoters())/2
	}
	return needed
}
