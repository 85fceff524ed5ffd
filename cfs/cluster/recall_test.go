package cluster

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestTwoSurvivorsReportEachOther(t *testing.T) {
	a, b := survivorOfTwo(t)
	a.save("only", "on n1")
	a.stop()
	b.start()
	if err := b.cluster.Survive(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	b.restartAlone()
	b.save("only", "on n2")
	a.start()
	for m, other := range map[*machine]string{a: "n2", b: "n1"} {
		m.eventually("reporting "+other, func() bool { return slices.Equal(m.cluster.Report().Diverged, []string{other}) })
	}
	if a.recalled.Load() || b.recalled.Load() {
		t.Fatal("a survivor was told to discard its changes")
	}

	invitation, err := a.cluster.Invite(time.Now().Add(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	if err := b.cluster.Join(t.Context(), Entry{Information: invitation, Addresses: []netip.Addr{b.ip}, Force: true}); err != nil {
		t.Fatal(err)
	}
	b.restartEmpty()
	b.eventually("having the tree of n1", b.has("only", "on n1"))
	a.eventually("reporting nobody", func() bool { return len(a.cluster.Report().Diverged) == 0 })
}
