package consensus

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"etcpve/cfs/command"
)

// A lapse is that of a node whose log may lack what it once confirmed: an older copy of
// its database was put back, or the end of the log is gone. What was agreed on with its
// help may be known to one other node alone, or to none of those that answer.
//
// Such a node follows, but asks for no votes, and gives its own only to one whose log has
// an entry of a term from since on: one that has followed a leader whom the others elected
// without it. As soon as its own log has such an entry it has all that was ever agreed on.
//
// since is a term in which it has not voted. A leader of an earlier one counts on what was
// confirmed to it, so it has to be elected anew.
//
// Of two voters each has all that was agreed on. So one of them may have forgotten some of
// it, and both vote as ever: who knows less does not get the other's vote.
type lapse struct {
	since uint64 // 0: nothing is known to be missing
	// vague says that nobody knows in which terms the node took part: the first leader
	// that is heard may be one that it had given up already.
	vague bool
}

// recollect asks the storage what it lacks.
func (n *Node) recollect(r command.Recovered) error {
	f := n.opt.Storage.Forgot()
	switch {
	case f.Reason == "":
		return nil
	case n.opt.ForceSingleNode || r.Base > 0 && n.isOnlyMember() && !n.opt.Others: // nobody relies on it
		if err := n.opt.Storage.CaughtUp(); err != nil {
			return fmt.Errorf("consensus: %w", err)
		}
		return nil
	case r.Base == 0: // the group has taken it out before it speaks to it again
		n.lapse.since = 1
		if f.Promise.Term > n.hard.Term {
			n.hard.Term, n.hard.Vote = f.Promise.Term, f.Promise.Vote
		}
		return nil
	}
	n.hard.Term, n.hard.Vote = max(n.hard.Term, f.Promise.Term)+1, 0
	n.lapse = lapse{since: n.hard.Term, vague: f.Promise == command.Promise{}}
	n.log.Warn("the database lacks changes that this node had confirmed: it does not vote until it has caught up", "term", n.lapse.since, "err", f.Reason)
	return nil
}

// forget notes that others have seen more of this node than it knows. A leader of this
// term, or of an earlier one, is not believed.
func (n *Node) forget(term uint64, reason string) {
	since := max(term, n.raft.BasicStatus().GetTerm()) + 1
	n.lapse = lapse{since: since}
	n.log.Warn("this node has confirmed more entries than its log holds: it does not vote until it has caught up", "term", since, "err", reason)
	// Raft learns of a newer term from any message; without a leader it drops this one.
	kind := raftpb.MsgReadIndex
	if err := n.raft.Step(&raftpb.Message{Type: &kind, From: &n.opt.ID, To: &n.opt.ID, Term: &since}); err != nil {
		n.log.Error("message refused", "err", err)
	}
}

// hasLost reports whether a leader believes that this node has an entry which it
// does not have. A leader's heartbeat names only what the node itself confirmed,
// so the disk has forgotten something since: it is an older copy.
func (n *Node) hasLost(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() >= n.raft.BasicStatus().GetTerm() && m.GetCommit() > n.saved
}

// recall looks in a message for signs of a lapse, and reports whether it must not be
// taken.
func (n *Node) recall(m *raftpb.Message, from sender) (refuse bool) {
	switch lasts := n.lapse.since > 0; {
	case n.saved == 0 && n.hasLost(m): // on its way since before this node began anew
		return true
	case n.hasLost(m):
		n.forget(m.GetTerm(), fmt.Sprintf("node %d has seen entry %d, but this node's log ends at %d", m.GetFrom(), m.GetCommit(), n.saved))
		return true
	case asksForVotes(m) && n.saved == 0: // all was lost, or nothing has come yet
		return from.voters != 2
	case asksForVotes(m) && from.forgot:
		return lasts || len(n.members.GetVoters()) != 2
	case !lasts:
		return false
	case n.lapse.vague && isLeaders(m):
		n.forget(m.GetTerm(), fmt.Sprintf("node %d may no longer be the leader", m.GetFrom()))
		return true
	case asksForVotes(m):
		return m.GetLogTerm() < n.lapse.since && from.voters != 2
	}
	return m.GetType() == raftpb.MsgTimeoutNow
}

// mayAsk reports whether this node may ask for votes.
func (n *Node) mayAsk() bool { return n.lapse.since == 0 || len(n.members.GetVoters()) == 2 }

// asksForVotes reports whether a message does.
func asksForVotes(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgVote || m.GetType() == raftpb.MsgPreVote
}

// catchUp ends a lapse when the log has what is missing.
func (n *Node) catchUp() error {
	if n.lapse.since == 0 || n.savedTerm < n.lapse.since {
		return nil
	}
	n.lapse = lapse{}
	n.log.Info("this node has recovered the entries that it had confirmed, and votes again", "index", n.saved)
	return n.opt.Storage.CaughtUp()
}
