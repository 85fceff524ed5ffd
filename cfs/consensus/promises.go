package consensus

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/encoding/protowire"
)

// promises are how far the voters have confirmed their logs, as far as a member knows. A
// leader sees it, and tells the others with each heartbeat, so that one whose whole disk
// was set back is told by whoever speaks to it first. Who leaves the group owes nothing.
type promises struct {
	of      map[uint64]Mark
	encoded []byte // nil after a change
}

// The numbers of fields that messages have beside those of Raft. Members that do not know
// them ignore them.
const (
	fieldPromises = 1000 // of all voters: id, term, index
	fieldForgot   = 1001 // the sender has a lapse
	fieldApplied  = 1002 // in a vote request, the sender's last applied entry: term, index
)

// sender is what a message says of the member that it comes from.
type sender struct {
	voters  int // that it knows
	forgot  bool
	applied Mark
}

// isAfter compares ends of logs as voters do.
func (m Mark) isAfter(other Mark) bool {
	return m.Term > other.Term || m.Term == other.Term && m.Index > other.Index
}

func (p *promises) note(id uint64, m Mark) {
	if m.isAfter(p.of[id]) {
		p.of[id], p.encoded = m, nil
	}
}

// keep forgets everybody but the voters.
func (p *promises) keep(voters []uint64) {
	for id := range p.of {
		if !slices.Contains(voters, id) {
			delete(p.of, id)
		}
	}
	p.encoded = nil
}

// watch notes, on the leader, what the voters have confirmed to it.
func (n *Node) watch() {
	if !n.leads() {
		return
	}
	n.raft.WithProgress(func(id uint64, kind raft.ProgressType, pr tracker.Progress) {
		if kind != raft.ProgressTypePeer || pr.Match == n.promises.of[id].Index {
			return
		}
		if term, err := n.window.Term(pr.Match); err == nil {
			n.promises.note(id, Mark{Index: pr.Match, Term: term})
		}
	})
}

// told adds to a message what this node knows of all voters.
func (n *Node) told(m *raftpb.Message, encoded []byte) []byte {
	if m.GetType() != raftpb.MsgHeartbeat && !asksForVotes(m) && m.GetType() != raftpb.MsgVoteResp && m.GetType() != raftpb.MsgPreVoteResp {
		return encoded
	}
	if n.promises.encoded == nil {
		body := []byte{}
		for _, id := range n.members.GetVoters() {
			m := n.promises.of[id]
			body = protowire.AppendVarint(protowire.AppendVarint(protowire.AppendVarint(body, id), m.Term), m.Index)
		}
		n.promises.encoded = protowire.AppendBytes(protowire.AppendTag(nil, fieldPromises, protowire.BytesType), body)
	}
	if n.lapse.since > 0 {
		encoded = protowire.AppendVarint(protowire.AppendTag(encoded, fieldForgot, protowire.VarintType), 1)
	}
	if asksForVotes(m) {
		encoded = n.appendApplied(encoded)
	}
	return append(encoded, n.promises.encoded...)
}

// believe takes over what a member knows of the others, and of this node.
func (n *Node) believe(m *raftpb.Message) sender {
	from := sender{voters: len(n.members.GetVoters())}
	for rest := []byte(m.ProtoReflect().GetUnknown()); len(rest) > 0; {
		number, kind, size := protowire.ConsumeField(rest)
		if size < 0 {
			break
		}
		value := rest[protowire.SizeTag(number):size]
		switch {
		case number == fieldForgot:
			from.forgot = true
		case number == fieldPromises && kind == protowire.BytesType:
			body, _ := protowire.ConsumeBytes(value)
			from.voters = n.learn(m, body)
		case number == fieldApplied && kind == protowire.BytesType:
			body, _ := protowire.ConsumeBytes(value)
			from.applied = decodeApplied(body)
		}
		rest = rest[size:]
	}
	return from
}

func (n *Node) learn(m *raftpb.Message, body []byte) (voters int) {
	for ; len(body) > 0; voters++ {
		var v [3]uint64
		for i := range v {
			x, size := protowire.ConsumeVarint(body)
			if size < 0 {
				return voters
			}
			v[i], body = x, body[size:]
		}
		seen := Mark{Term: v[1], Index: v[2]}
		n.promises.note(v[0], seen)
		own := Mark{Term: n.savedTerm, Index: n.saved}
		// A lapse that ended before that entry was confirmed has come back with an older disk.
		if v[0] == n.opt.ID && n.saved > 0 && seen.Term >= n.lapse.since && seen.isAfter(own) {
			n.forget(max(m.GetTerm(), seen.Term), "another member has a newer log")
		}
	}
	return voters
}
