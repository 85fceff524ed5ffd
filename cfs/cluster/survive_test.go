package cluster

import (
	"testing"

	"etcpve/cfs/consensus"
)

// TestARemovedNodeHoldsNoSurvivorUp: gossip may still know a node whose streams are refused.
func TestARemovedNodeHoldsNoSurvivorUp(t *testing.T) {
	a, b, _ := three(t)
	if err := a.cluster.Remove(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	a.eventually("n3 is no member", func() bool {
		_, member := a.cluster.Definition().Node("n3")
		return !member
	})
	b.stop()
	if err := a.cluster.mostAdvanced(t.Context(), []string{"n1", "n3"}, consensus.Position{}); err != nil {
		t.Errorf("with a removed node in the gossip: %v", err)
	}
	if a.cluster.mostAdvanced(t.Context(), []string{"n1", "n2"}, consensus.Position{}) == nil {
		t.Error("a member that does not say what it has was passed over")
	}
}

func TestANodeWithAnEmptyLogGetsNoVote(t *testing.T) {
	a, b := newMachine(t, 1), newMachine(t, 2)
	a.start()
	a.found()
	a.deaf.Store(2)
	b.start()
	b.enter(a)
	a.eventually("an answer of n2", func() bool {
		peers, _ := a.cluster.route(2)
		if peers == nil {
			return false
		}
		_, err := where(t.Context(), peers, "n2")
		return err == nil
	})
	a.eventually("n2 online and in the group", func() bool {
		s := a.order.Status()
		return a.cluster.seen.IsAlive("n2") && len(s.Voters)+len(s.Learners) == 2
	})
	if (electorate{a.cluster}).IsReady(t.Context(), 2, a.order.Status().Commit) || !a.votes(1)() {
		t.Fatalf("n2 counts as caught up, or is among the voters %v; want it to stay without a vote", a.order.Status().Voters)
	}
	a.deaf.Store(0)
	a.eventually("two votes", a.votes(2))
}
