package consensus

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// responses are the ticks at which the members have last responded to this node since its election.
type responses struct {
	ledSince uint64
	last     map[uint64]uint64 // nil before the first election
}

// A Contact says whether a member responds to the leader. One whose disk is full or stalled does not,
// although it is online for the gossip.
type Contact struct {
	Responds bool
	// Silent is the time since its last response, or since the leader's election.
	Silent time.Duration
}

// noteResponse ignores requests for votes, which also come from a node that hears nobody.
func (n *Node) noteResponse(m *raftpb.Message) {
	isResponse := m.GetType() == raftpb.MsgHeartbeatResp || m.GetType() == raftpb.MsgAppResp
	if isResponse && n.responses.last != nil {
		n.responses.last[m.GetFrom()] = n.ticks
	}
}

// Contacts returns the leader's contact with each member, and the status of the same moment.
// On other nodes it returns ErrNotLeader.
func (n *Node) Contacts(ctx context.Context) (Status, map[uint64]Contact, error) {
	var status Status
	var refusal error
	contacts := map[uint64]Contact{}
	err := n.inLoop(ctx, func() error {
		if status = n.Status(); !n.leads() || !status.Quorate {
			refusal = ErrNotLeader
			return nil
		}
		for _, id := range slices.Concat(status.Voters, status.Learners) {
			last, hasResponded := n.responses.last[id]
			ticks := n.ticks - cmp.Or(last, n.responses.ledSince)
			contacts[id] = Contact{Responds: hasResponded && ticks < quorumTicks, Silent: time.Duration(ticks) * TickEvery}
		}
		contacts[n.opt.ID] = Contact{Responds: true}
		return nil
	})
	if err != nil {
		return Status{}, nil, err
	}
	return status, contacts, refusal
}
