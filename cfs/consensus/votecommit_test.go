package consensus

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"etcpve/cfs/command"
)

// The leader promotes node 3, and dies. One of the others knows of the commit, and the other has the longer log.
func TestAPromotionThatOneSurvivorKnowsGivesAMajority(t *testing.T) {
	for informed, longer := range map[uint64]uint64{3: 2, 2: 3} {
		t.Run(fmt.Sprint("known to node ", informed), func(t *testing.T) {
			inGroup(t, 2, func(g *group) {
				g.start(3, newDisk(), true)
				g.set(3, Learner)
				time.Sleep(time.Second) // virtual: all is applied
				l := g.leader()
				before := l.Status()
				promotion := before.Commit + 1
				g.isolate(2, true)
				g.isolate(3, true)
				g.kill(1)

				change := &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(3))}}}
				kind, data, err := raftpb.MarshalConfChange(change)
				if err != nil {
					g.t.Fatal(err)
				}
				entries := []*raftpb.Entry{
					{Type: &kind, Term: &before.Term, Index: &promotion, Data: data},
					{Term: &before.Term, Index: new(promotion + 1), Data: (&command.Command{ID: 1, Op: command.Write, Path: "last"}).Marshal()},
				}
				deliver := func(to, commit uint64, entries []*raftpb.Entry) {
					m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: &before.ID, To: &to, Term: &before.Term,
						Index: &before.Commit, LogTerm: &before.Term, Entries: entries, Commit: &commit}
					if err := g.nodes[to].Step(g.t.Context(), encoded(g.t, m)); err != nil {
						g.t.Fatal(err)
					}
					g.isolate(to, false)
				}
				deliver(informed, promotion, entries[:1])
				deliver(longer, before.Commit, entries)

				next := g.leader()
				g.mustSave(next, "after")
				g.same(g.nodes[2], g.nodes[3])
				if s := next.Status(); s.ID != longer || len(s.Voters) != 3 || !has(next, "last") {
					g.t.Errorf("the leader is %+v, want node %d with three voters and its last entry", s, longer)
				}
			})
		})
	}
}
