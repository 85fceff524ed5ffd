package consensus

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// ErrSplit is the reason for which a node takes no part any more: a majority has agreed on
// another log than the one that this node knows to be agreed on.
var ErrSplit = fmt.Errorf("split brain: the majority of the nodes has a different history: %w", ErrNoQuorum)

// Two logs that were agreed on contradict each other when a majority has forgotten what
// it had confirmed. Raft cannot see it. It would confirm entries that it does not have,
// end with a panic, or replace all that it knows by the leader's tree. So each message of
// a leader is compared with what is agreed on here before Raft gets it.

// contradicts returns the first index at which a message of a leader has another entry
// than this node, which knows its own to be agreed on; 0 if there is none.
func (n *Node) contradicts(m *raftpb.Message) uint64 {
	if m.GetTerm() < n.raft.BasicStatus().GetTerm() {
		return 0
	}
	commit := n.agreed()
	switch m.GetType() {
	case raftpb.MsgApp:
		if m.GetIndex() <= commit && n.differs(m.GetIndex(), m.GetLogTerm(), commit) {
			return m.GetIndex()
		}
		for _, e := range m.GetEntries() {
			if e.GetIndex() > commit {
				break
			}
			if n.differs(e.GetIndex(), e.GetTerm(), commit) {
				return e.GetIndex()
			}
		}
	case raftpb.MsgSnap:
		s := m.GetSnapshot()
		index := s.GetMetadata().GetIndex()
		if index <= commit && n.differs(index, s.GetMetadata().GetTerm(), commit) {
			return index
		}
		if index > commit && n.saved > 0 && n.opt.Follows != nil && !n.opt.Follows(s.GetData()) {
			return commit
		}
	}
	return 0
}

// differs reports whether the entry at an index is of another term here. Of one that was
// trimmed it is only known that its term is no later than that of the last agreed on.
func (n *Node) differs(index, term, commit uint64) bool {
	own, err := n.window.Term(index)
	if errors.Is(err, raft.ErrCompacted) {
		last, err := n.window.Term(commit)
		return err == nil && term > last
	}
	return err == nil && own != term
}

// part makes this node one that takes no part any more. Its tree can still be read.
func (n *Node) part(leader, index uint64) {
	n.split = index
	n.silent = quorumTicks
	n.log.Error("SPLIT: a majority has another history than this node, which refuses all changes and keeps its tree readable",
		"leader", leader, "index", index, "remedy", "pvecm rejoin")
	n.publishStatus(n.status.Load().Applied)
	n.abandon()
}
