package consensus

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// A leader may die after it has told only some members that a membership change is committed. If the
// member with the longest log still counts the old voters, it may lack a majority of those, and it
// votes for nobody else. So a vote request names the last entry that its sender has applied.

// appendApplied adds this node's last applied entry to an encoded vote request.
func (n *Node) appendApplied(encoded []byte) []byte {
	index := n.agreed()
	term, err := n.window.Term(index)
	if err != nil {
		return encoded
	}
	body := protowire.AppendVarint(protowire.AppendVarint(nil, term), index)
	return protowire.AppendBytes(protowire.AppendTag(encoded, fieldApplied, protowire.BytesType), body)
}

// decodeApplied reads the field that appendApplied writes. It returns the zero Mark if that is malformed.
func decodeApplied(body []byte) Mark {
	term, size := protowire.ConsumeVarint(body)
	if size < 0 {
		return Mark{}
	}
	index, _ := protowire.ConsumeVarint(body[size:])
	return Mark{Index: index, Term: term}
}

// commitFromVoteRequest commits the log up to the entry that a candidate has applied, if this node
// misses its leader and that completes a membership change.
func (n *Node) commitFromVoteRequest(request *raftpb.Message, applied Mark) {
	// While a round is unsaved, Raft's log may differ from the window. The candidate asks again.
	if n.silent < electionTicks || n.leads() || n.lapse.since > 0 || n.raft.HasReady() || !n.awaitsMembershipChange(applied) {
		return
	}
	// This node enters the candidate's term, because a leader of an earlier one may lack the entry.
	term := request.GetTerm()
	if request.GetType() == raftpb.MsgPreVote && term > 0 {
		term-- // a pre-vote asks for the next term
	}
	term = max(term, n.raft.BasicStatus().GetTerm())
	// Raft takes a commit index only from a leader's message. Without a sender it gains no leader by it.
	heartbeat := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(raft.None), To: &n.opt.ID, Term: &term, Commit: &applied.Index}
	if err := n.raft.Step(heartbeat); err != nil {
		n.log.Error("cannot commit a membership change that another node has applied", "node", request.GetFrom(), "err", err)
	}
}

// awaitsMembershipChange reports whether the log has an entry, and an unapplied membership change up to it.
func (n *Node) awaitsMembershipChange(last Mark) bool {
	if last.Index <= n.agreed() || last.Index > n.saved {
		return false
	}
	if term, err := n.window.Term(last.Index); err != nil || term != last.Term {
		return false
	}
	entries, err := n.window.Entries(n.agreed()+1, last.Index+1, math.MaxInt64)
	return err == nil && slices.ContainsFunc(entries, changesMembers)
}

func changesMembers(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryNormal }
