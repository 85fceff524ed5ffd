package consensus

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// merged returns the messages of a round with those joined that say one thing in parts. Raft
// makes a message for each proposal and each step of the commit, and answers each by itself.
func merged(messages []*raftpb.Message) []*raftpb.Message {
	type open struct {
		*raftpb.Message
		bytes int
	}
	list := make([]*raftpb.Message, 0, len(messages))
	last := map[uint64]open{} // by receiver
	for _, m := range messages {
		before, size := last[m.GetTo()], bytesOf(m)
		if before.Message != nil && before.bytes+size <= messageBytes && extend(before.Message, m) {
			last[m.GetTo()] = open{before.Message, before.bytes + size}
			continue
		}
		m.Entries = slices.Clip(m.Entries) // what follows them is Raft's
		list, last[m.GetTo()] = append(list, m), open{m, size}
	}
	return list
}

// extend has a message say what the next one for its receiver says as well, if it can.
func extend(m, next *raftpb.Message) bool {
	if m.GetType() != next.GetType() || m.GetTerm() != next.GetTerm() || m.GetFrom() != next.GetFrom() {
		return false
	}
	switch kind := m.GetType(); {
	case kind == raftpb.MsgProp:
	case kind == raftpb.MsgApp && next.GetIndex() == m.GetIndex()+uint64(len(m.Entries)):
		m.Commit = next.Commit
	case kind == raftpb.MsgAppResp && !m.GetReject() && !next.GetReject() && next.GetIndex() >= m.GetIndex():
		m.Index = next.Index
	default:
		return false
	}
	m.Entries = append(m.Entries, next.Entries...)
	return true
}

func bytesOf(m *raftpb.Message) (size int) {
	for _, e := range m.GetEntries() {
		size += len(e.GetData())
	}
	return size
}
