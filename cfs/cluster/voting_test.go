package cluster

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"etcpve/cfs/consensus"
	"etcpve/cfs/consensus/voters"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/members"
)

func TestAVoteMovesOnlyWhenOneMachineShutsDown(t *testing.T) {
	a, b, c := three(t)
	d := newMachine(t, 4)
	d.start()
	d.enter(a)
	machines := map[uint64]*machine{1: a, 2: b, 3: c, 4: d}
	// stopAndStart returns the voters at the moment when a node may stop.
	stopAndStart := func(m *machine, reason voters.Stop) []uint64 {
		t.Helper()
		a.save("log", "longer")
		for _, m := range machines {
			m.eventually("being ready", func() bool { return isReady(m, a.order.Status().Applied) })
		}
		leader := machines[a.order.Status().Leader]
		leader.eventually("hearing all nodes", func() bool { return hearsAll(leader) })
		if err := m.cluster.AnnounceStop(t.Context(), reason); err != nil {
			t.Fatal(err)
		}
		list := machines[m.order.Status().Leader].order.Status().Voters
		m.stop()
		m.start()
		return list
	}
	if got := stopAndStart(b, voters.DaemonStops); !slices.Equal(got, []uint64{1, 2, 3}) {
		t.Errorf("after a restart of n2 the voters are %v, want 1 2 3", got)
	}
	shutdown := maintenance.ClusterShutdown{Deadline: time.Now().Unix() + 600, Nodes: map[string]maintenance.ShutdownNode{"n1": {}, "n2": {}, "n3": {}, "n4": {}}}
	a.save(maintenance.ShutdownFile, shutdown.Encode())
	if got := stopAndStart(b, voters.MachineShutsDown); !slices.Equal(got, []uint64{1, 2, 3}) {
		t.Errorf("during a shutdown of the cluster the voters are %v, want 1 2 3", got)
	}
	a.save(maintenance.ShutdownFile, "")
	leader := a.order.Status().Leader
	if got := stopAndStart(machines[leader], voters.MachineShutsDown); len(got) != 3 || slices.Contains(got, leader) {
		t.Errorf("after a shutdown of the leader n%d the voters are %v, want the other three", leader, got)
	}
}

func isReady(m *machine, index uint64) bool {
	s := m.order.Status()
	return s.Quorate && s.Applied >= index && len(m.cluster.Alive()) == 4 && len(m.cluster.Definition().Nodes) == 4
}

func hearsAll(leader *machine) bool {
	_, contacts, err := leader.order.Contacts(leader.t.Context())
	return err == nil && len(contacts) == 4 && !slices.ContainsFunc(slices.Collect(maps.Values(contacts)), func(c consensus.Contact) bool { return !c.Responds })
}

// fixedVoters is an Order of which only the status is read.
type fixedVoters struct {
	Order
	count int
}

func (f fixedVoters) Status() consensus.Status {
	return consensus.Status{Voters: make([]uint64, f.count)}
}

func TestNoVotersAreAddedBesideAnOlderRelease(t *testing.T) {
	now := time.Now()
	c := &Cluster{config: Config{Node: "n1"}, seen: newPresence(func() time.Time { return now })}
	var d corosync.Definition
	var names []string
	for i := range 12 {
		names = append(names, fmt.Sprint("n", i+1))
		d.Nodes = append(d.Nodes, corosync.Node{Name: names[i], Votes: 1})
		c.seen.SetProtocol(names[i], members.Protocol)
	}
	expect := func(when string, has, want int) {
		t.Helper()
		c.order = fixedVoters{count: has}
		if got := c.wanted(d); got != want {
			t.Errorf("%s, with %d voters: %d are wanted, want %d", when, has, got, want)
		}
	}
	c.seen.Update(names)
	expect("all upgraded", 5, 9)
	c.seen.SetProtocol("n12", 0)
	expect("n12 is older", 5, 5)
	expect("n12 is older, and a vote is moving", 6, 5)
	expect("n12 is older, and has come back late", 9, 9)
	nine := d
	nine.MaxVoters = 9
	if c.checkMaxVoters(d, nine) == nil {
		t.Error("max_voters: 9 was accepted, which n12 cannot read")
	}
	c.seen.Update(names[:11])
	expect("n12 restarts", 5, 5)
	now = now.Add(upgradeWithin)
	expect("n12 stays offline", 5, 9)
}
