package cluster

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"etcpve/cfs/format/members"
	"etcpve/cfs/layout"
	"etcpve/cfs/membership"
)

// gossipAs runs only the gossip of a stopped node, with the cluster secret as its key and without a protocol number.
func gossipAs(m *machine) *membership.Gossip {
	m.t.Helper()
	secret, err := m.home().Secret()
	if err != nil {
		m.t.Fatal(err)
	}
	g, err := membership.Start(membership.Config{
		Node: m.name, Listen: []netip.AddrPort{m.gossipAddress()}, Key: secret, Timing: membership.LAN(), Log: slog.New(slog.DiscardHandler),
		Announce: m.cluster.announcement()[:1+announcedKeyLen+1], Allowed: func(string, []byte) bool { return true },
	}, carrier{m.cluster})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = g.Stop(0) })
	return g
}

func (m *machine) gossipAddress() netip.AddrPort { return netip.AddrPortFrom(m.ip, port+1) }

func (m *machine) seesOnline(nodes int) func() bool {
	return func() bool { return len(m.cluster.Alive()) == nodes }
}

func TestANewGossipKeyShutsOutARemovedMachine(t *testing.T) {
	a, b, c := three(t)
	c.stop()
	a.remove("n3", 1, 2)
	removed := gossipAs(c)
	a.eventually("sending its state to the removed machine", func() bool { return removed.Join(a.gossipAddress().String()) == nil })

	a.save(layout.GossipKey, strings.Repeat("1", minGossipKeyLen))
	for _, m := range []*machine{a, b} {
		m.eventually("refusing the removed machine", func() bool { return removed.Join(m.gossipAddress().String()) != nil })
	}
	a.eventually("exchanging states with n2", func() bool { return a.cluster.speaker().Join(b.gossipAddress().String()) == nil })
	b.stop()
	b.start()
	b.eventually("seeing n1 after a restart", b.seesOnline(2))
}

func TestANewNodeLearnsTheGossipKey(t *testing.T) {
	a, _, c := three(t)
	c.stop()
	a.save(layout.GossipKey, strings.Repeat("1", minGossipKeyLen))
	outdated := gossipAs(c)
	a.eventually("using the new key", func() bool { return outdated.Join(a.gossipAddress().String()) != nil })

	d := newMachine(t, 4)
	d.start()
	d.enter(a)
	d.eventually("seeing n1 and n2", d.seesOnline(3))
}

func TestAShortGossipKeyIsRefused(t *testing.T) {
	refusal := func(size int) string {
		var r GossipKeyReview
		r.Write(make([]byte, size))
		refused, _ := r.End()
		return fmt.Sprint(refused)
	}
	if got := refusal(minGossipKeyLen); got != "[]" {
		t.Errorf("a good key was refused: %s", got)
	}
	if got := refusal(5); !strings.Contains(got, "has 5 bytes") {
		t.Errorf("a short key: got %s, want its size", got)
	}
}

func TestTheRollHasTheAnnouncedProtocols(t *testing.T) {
	a, b := two(t)
	announces := func(protocol int) func() bool {
		return func() bool {
			n := a.cluster.Roll().Nodes[1]
			return n.Online && n.Protocol == protocol
		}
	}
	a.eventually("seeing the protocol of n2", announces(members.Protocol))
	b.stop()
	gossipAs(b)
	a.eventually("seeing n2 without a protocol", announces(0))
}
