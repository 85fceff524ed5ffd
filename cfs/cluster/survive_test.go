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
