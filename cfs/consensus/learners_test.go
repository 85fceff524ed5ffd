package consensus

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

func TestEachLearnerHasOneTeller(t *testing.T) {
	s := Status{Leader: 2, Voters: []uint64{1, 2, 3, 4}, Learners: []uint64{5, 6, 7, 8, 9}}
	for _, c := range []struct {
		dead    uint64
		tellers []uint64
	}{{0, []uint64{1, 3, 4}}, {3, []uint64{1, 4}}, {2, []uint64{1, 3, 4}}} {
		answers := func(id uint64) bool { return id != c.dead }
		told := map[uint64]int{}
		for id := uint64(1); id <= 9; id++ {
			share := ShareOf(id, s, answers)
			if teller := slices.Contains(c.tellers, id); id != c.dead && teller != (len(share) > 0) {
				t.Errorf("without %d: node %d tells %v", c.dead, id, share)
			}
			for _, learner := range share {
				if id != c.dead {
					told[learner]++
				}
			}
		}
		for _, learner := range s.Learners {
			if told[learner] != 1 {
				t.Errorf("without %d: learner %d is told %d times", c.dead, learner, told[learner])
			}
		}
	}
	if share := ShareOf(1, Status{Voters: []uint64{1, 2}, Learners: []uint64{3}}, func(uint64) bool { return true }); share != nil {
		t.Errorf("without a leader: %v", share)
	}
}

func TestALearnerIsLateWhenItLacksWhatIsRipe(t *testing.T) {
	l := learners{}
	for _, last := range []uint64{10, 20, 30} {
		l.tick(last)
	}
	for _, c := range []struct {
		state tracker.StateType
		match uint64
		want  bool
	}{
		{tracker.StateReplicate, 35, true}, {tracker.StateReplicate, 20, true}, {tracker.StateReplicate, 19, false},
		{tracker.StateProbe, 35, false}, {tracker.StateSnapshot, 35, false},
	} {
		if got := l.isPunctual(tracker.Progress{State: c.state, Match: c.match}); got != c.want {
			t.Errorf("%v at %d: punctual %v", c.state, c.match, got)
		}
	}
}

// idleLearner adds node 4 as a learner, and waits until nothing is left to do.
func (g *group) idleLearner() *machine {
	m := g.start(4, newDisk(), true)
	g.set(4, Learner)
	time.Sleep(3 * time.Second)
	return m
}

func TestAnIdleLearnerIsWokenHalfAsOftenAsAVoter(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		learner := g.idleLearner()
		var received [5]atomic.Int64
		g.hamper(func(m *raftpb.Message) bool { received[m.GetTo()].Add(1); return false }, nil)
		for range 100 {
			time.Sleep(TickEvery)
			paused := false
			if err := learner.inLoop(g.t.Context(), func() error { paused = learner.pulse.paused; return nil }); err != nil || !paused || !learner.Quorate() {
				t.Fatalf("paused %v, quorate %v, error %v; want it paused and with quorum", paused, learner.Quorate(), err)
			}
		}
		if toVoter, toLearner := received[2].Load(), received[4].Load(); toVoter != 100 || toLearner != 50 {
			t.Errorf("%d messages to a voter and %d to the learner, want 100 and 50", toVoter, toLearner)
		}
		g.mustSave(learner, "file")
	})
}

func TestAnIdleLearnerKeepsQuorumInAnElectionAndLosesItWithinASecond(t *testing.T) {
	for phase := time.Duration(0); phase < learnerHeartbeatTicks*TickEvery; phase += TickEvery / 4 {
		inGroup(t, 3, func(g *group) {
			learner := g.idleLearner()
			time.Sleep(phase)
			g.kill(1)
			for range 200 {
				if time.Sleep(TickEvery / 10); !learner.Quorate() {
					t.Fatalf("phase %v: the learner lost its quorum during the election", phase)
				}
			}
			g.isolate(4, true)
			if time.Sleep(time.Second + delay); learner.Quorate() {
				t.Errorf("phase %v: the learner has quorum a second after it was cut off", phase)
			}
			g.isolate(4, false)
			time.Sleep(time.Second)
			g.mustSave(learner, "file")
		})
	}
}
