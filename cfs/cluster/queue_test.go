package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// joinOnly makes this node known to the cluster of another, without starting it again.
func (m *machine) joinOnly(member *machine) error {
	i, err := member.cluster.Invite(time.Now().Add(time.Minute))
	if err != nil {
		return err
	}
	return m.cluster.Join(m.t.Context(), Entry{Information: i, Addresses: []netip.Addr{m.ip}, Force: true})
}

func TestNodesThatJoinAtOnceAreLetInAsTheOthersArrive(t *testing.T) {
	a := newMachine(t, 1)
	a.start()
	a.found()
	const count = 2*maxArriving + 1
	joined := make(chan *machine)
	for n := range byte(count) {
		m := newMachine(t, 2+n)
		m.start()
		go func() {
			if err := m.joinOnly(a); err != nil {
				t.Errorf("%s: %v", m.name, err)
			}
			joined <- m
		}()
	}
	began := time.Now()
	var all []*machine
	for range maxArriving {
		all = append(all, <-joined)
	}
	// None of them has started again, so the rest has to wait.
	if got := len(a.cluster.Definition().Nodes); got > 1+maxArriving && time.Since(began) < arriveWithin/2 {
		t.Errorf("the definition has %d nodes, want %d at most", got, 1+maxArriving)
	}
	for _, m := range all {
		m.restartEmpty()
	}
	for range count - maxArriving {
		m := <-joined
		m.restartEmpty()
		all = append(all, m)
	}
	a.eventually("seven votes", a.votes(7))
	a.eventually("a save", func() bool { return a.write("after", "all have joined") == nil })
	for _, m := range all {
		m.eventually("having the save", m.has("after", "all have joined"))
	}

	learner := all[slices.IndexFunc(all, func(m *machine) bool { return slices.Contains(a.order.Status().Learners, m.order.Status().ID) })]
	learner.eventually("seeing all nodes", func() bool { return len(learner.cluster.Alive()) == 1+count })
	learner.eventually("knowing the voters", learner.votes(7))
	for _, m := range all {
		if source := learner.cluster.statusSource(m.name); !slices.Contains(learner.cluster.voterNames(), source) {
			t.Errorf("a learner asks %s for the status of %s, want a voter", source, m.name)
		}
	}
}

func TestAJoinWhoseAnswerWasLostCanBeRepeated(t *testing.T) {
	a, b := newMachine(t, 1), newMachine(t, 2)
	a.start()
	a.found()
	b.start()
	if err := errors.Join(b.joinOnly(a), b.joinOnly(a)); err != nil {
		t.Fatal(err)
	}
	e, _ := a.tree.Lookup("corosync.conf")
	if text := string(e.Data); strings.Count(text, "name: n2") != 1 || !strings.Contains(text, "config_version: 2\n") {
		t.Errorf("want n2 once, added by one change:\n%s", text)
	}
	b.restartEmpty()
	a.eventually("two votes", a.votes(2))
}

func TestEachMemberWithQuorumNamesTheLeader(t *testing.T) {
	a, b, c := three(t)
	for _, m := range []*machine{a, b, c} {
		m.eventually("naming the leader", func() bool {
			name, err := m.cluster.Answer(t.Context(), "n1", kindLeader, nil)
			return err == nil && string(name) == fmt.Sprint("n", a.order.Status().Leader)
		})
	}
	b.stop()
	c.stop()
	a.eventually("naming no leader without quorum", func() bool {
		name, err := a.cluster.Answer(t.Context(), "n2", kindLeader, nil)
		return err == nil && len(name) == 0
	})
}
