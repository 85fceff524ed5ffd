package consensus

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"etcpve/cfs/command"
)

// copy returns the disk as a copy of its database would hold it.
func (d *disk) copy() *disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := newDisk()
	c.hard, c.log, c.base, c.members, c.term = d.hard, slices.Clone(d.log), d.base, d.members, d.term
	if _, err := c.tree.Restore(d.tree.State()); err != nil {
		panic(err)
	}
	return c
}

// promise is what a mark beside the disk would say.
func (d *disk) promise() command.Promise {
	d.mu.Lock()
	defer d.mu.Unlock()
	return command.Promise{Term: d.hard.Term, Vote: d.hard.Vote, Last: d.last(), LastTerm: d.log[len(d.log)-1].Term}
}

const lateSaves = 50

// setBack has a cluster of three save with one node cut off, which the other follower has
// forgotten when it comes back and the leader is gone.
func setBack(g *group, marked bool) (leader, forgetful, behind *machine) {
	leader = g.leader()
	forgetful, behind = g.others(leader)[0], g.others(leader)[1]
	g.mustSave(leader, "before")
	g.same(leader, forgetful, behind)
	old := forgetful.disk.copy()
	g.mustSave(leader, "known to all")
	g.same(leader, forgetful, behind)
	time.Sleep(TickEvery)
	g.isolate(behind.opt.ID, true)
	for i := range lateSaves {
		g.mustSave(leader, fmt.Sprint("late", i))
	}
	g.kill(forgetful.opt.ID)
	if marked {
		old.forgot = command.Forgotten{Reason: "an older copy was put back", Promise: forgetful.disk.promise()}
	}
	g.kill(leader.opt.ID)
	g.isolate(behind.opt.ID, false)
	g.isolate(forgetful.opt.ID, false)
	return leader, g.start(forgetful.opt.ID, old, true), behind
}

func TestANodeThatHasForgottenDoesNotHelpOthersToForget(t *testing.T) {
	for name, marked := range map[string]bool{"known from its own mark": true, "told by the others": false} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, 3, func(g *group) {
				leader, forgetful, behind := setBack(g, marked)
				time.Sleep(quorumTicks * TickEvery) // so long the one behind may believe in the old leader
				for range 100 {
					time.Sleep(TickEvery)
					if forgetful.Quorate() || behind.Quorate() {
						t.Fatal("two nodes that know nothing of it have taken what was agreed on back")
					}
				}
				if !forgetful.Status().Forgot {
					t.Error("the node does not say that it has forgotten something")
				}
				g.isolate(leader.opt.ID, false)
				leader = g.start(leader.opt.ID, leader.disk, true)
				g.mustSave(g.leader(), "after")
				g.same(leader, forgetful, behind)
				for i := range lateSaves {
					if !has(forgetful, fmt.Sprint("late", i)) {
						t.Fatalf("save %d is lost", i)
					}
				}
				if forgetful.Status().Forgot || forgetful.disk.Forgot().Reason != "" {
					t.Error("the node has caught up and does not know it")
				}
				g.kill(g.leader().opt.ID)
				g.mustSave(g.leader(), "it votes again")
			})
		})
	}
}

// TestOneOfTwoMayForget: the other one has all, and needs the vote.
func TestOneOfTwoMayForget(t *testing.T) {
	inGroup(t, 2, func(g *group) {
		l := g.leader()
		other := g.others(l)[0]
		old := other.disk.copy()
		for i := range lateSaves {
			g.mustSave(l, fmt.Sprint("late", i))
		}
		g.kill(other.opt.ID)
		old.forgot = command.Forgotten{Reason: "an older copy was put back", Promise: other.disk.promise()}
		g.isolate(other.opt.ID, false)
		other = g.start(other.opt.ID, old, true)
		g.mustSave(g.leader(), "after")
		g.same(l, other)
	})
}

// TestWhoeverForgetsWhileTheLeaderLivesCatchesUp: the leader counts on what was confirmed
// to it, and has to be made to look again.
func TestWhoeverForgetsWhileTheLeaderLivesCatchesUp(t *testing.T) {
	for name, forgot := range map[string]command.Forgotten{
		"unaware": {}, "without a mark": {Reason: "it was brought here from another place"},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, 3, func(g *group) {
				l := g.leader()
				f := g.others(l)[0]
				old := f.disk.copy()
				for i := range lateSaves {
					g.mustSave(l, fmt.Sprint("late", i))
				}
				g.kill(f.opt.ID)
				old.forgot = forgot
				g.isolate(f.opt.ID, false)
				f = g.start(f.opt.ID, old, true)
				for i := range 100 { // one election, no more
					if took, err := g.save(g.others(f)[i%2], fmt.Sprint("meanwhile", i)); err != nil || took > time.Second {
						t.Errorf("save: %v after %v", err, took)
					}
					time.Sleep(20 * time.Millisecond)
				}
				g.same(l, f)
				if took, err := g.save(f, "after"); err != nil || took > 10*delay {
					t.Errorf("save: %v after %v", err, took)
				}
				if f.disk.installs > 0 {
					t.Error("it got the whole tree")
				}
			})
		})
	}
}

// TestAllForgetAndStop: nobody knows what was agreed on, until a person decides.
func TestAllForgetAndStop(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		copies := map[uint64]*disk{}
		for id, m := range g.nodes {
			copies[id] = m.disk.copy()
		}
		g.mustSave(g.leader(), "late")
		g.same(g.nodes[1], g.nodes[2], g.nodes[3])
		for id, m := range g.nodes {
			copies[id].forgot = command.Forgotten{Reason: "an older copy was put back", Promise: m.disk.promise()}
		}
		for id := range copies {
			g.kill(id)
		}
		for id, d := range copies {
			g.isolate(id, false)
			g.start(id, d, true)
		}
		for range 100 {
			time.Sleep(TickEvery)
			for id, m := range g.nodes {
				if m.Quorate() {
					t.Fatalf("node %d goes on without what was agreed on", id)
				}
			}
		}
		g.kill(1)
		node, err := New(Options{ID: 1, Storage: copies[1], Applier: copies[1], ForceSingleNode: true})
		if err != nil {
			t.Fatal(err)
		}
		if node.Status().Forgot || copies[1].Forgot().Reason != "" {
			t.Error("a person has decided, and the node still waits")
		}
	})
}

// TestAPowerCutForAllCostsNoTime: nothing was forgotten, so nobody waits for anybody.
func TestAPowerCutForAllCostsNoTime(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		inGroup(t, size, func(g *group) {
			g.mustSave(g.leader(), "before")
			for id := range g.nodes {
				g.kill(id)
			}
			for id, m := range g.nodes {
				g.isolate(id, false)
				g.start(id, m.disk, true)
			}
			begun := time.Now()
			for !g.succeeded(nil) {
				time.Sleep(time.Millisecond)
			}
			if took := time.Since(begun); took > time.Second {
				t.Errorf("%d nodes have a leader after %v", size, took)
			}
		})
	}
}

// TestAFounderThatWasSetBackGivesUpALostLeader puts back a copy from before the second node had its
// vote. The other one leads for a moment, and needs another election before it has told of its vote.
func TestAFounderThatWasSetBackGivesUpALostLeader(t *testing.T) {
	inGroup(t, 1, func(g *group) {
		founder := g.leader()
		second := g.start(2, newDisk(), true)
		g.set(2, Learner)
		old := founder.disk.copy()
		g.set(2, Voter)
		g.mustSave(founder, "later")
		g.same(founder, second)
		g.kill(1)
		old.forgot = command.Forgotten{Reason: "an older copy was put back", Promise: founder.disk.promise()}
		g.hamper(func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgApp }, nil)
		g.isolate(1, false)
		founder = g.start(1, old, true)
		g.leader()
		time.Sleep(2 * TickEvery)
		g.isolate(2, true)
		time.Sleep(2 * quorumTicks * TickEvery)
		g.hamper(nil, nil)
		g.isolate(2, false)
		g.mustSave(g.leader(), "after")
		g.same(founder, second)
	})
}
