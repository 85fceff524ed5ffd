package consensus

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

const inARow = 100 // saves

// saveInARow returns for how long each save has waited.
func (g *group) saveInARow(m *machine, before func(i int)) (times []time.Duration) {
	for i := range inARow {
		before(i)
		took, err := g.save(m, fmt.Sprint("f", i))
		if err != nil {
			g.t.Fatal(err)
		}
		times = append(times, took)
	}
	return times
}

func longerThan(limit time.Duration, times []time.Duration) (slow []time.Duration) {
	for _, took := range times {
		if took > limit {
			slow = append(slow, took)
		}
	}
	return slow
}

func TestAStreakTakesFewerMessagesAndNoMoreTime(t *testing.T) {
	for _, c := range []struct{ size, writer, trips, most int }{{3, 1, 2, 200}, {3, 3, 4, 320}, {5, 1, 2, 400}, {5, 5, 4, 560}} {
		inGroup(t, c.size, func(g *group) {
			var sent atomic.Int64
			g.hamper(func(m *raftpb.Message) bool {
				if m.GetType() == raftpb.MsgApp {
					sent.Add(1)
				}
				return false
			}, nil)
			slow := longerThan(time.Duration(c.trips)*delay, g.saveInARow(g.nodes[uint64(c.writer)], func(int) {}))
			if len(slow) > 0 || sent.Load() > int64(c.most) {
				t.Errorf("%+v: %d messages, of %d without a streak; saves took %v", c, sent.Load(), 2*inARow*(c.size-1), slow)
			}
			time.Sleep(streakGap + 2*delay)
			for id, m := range g.nodes {
				if m.Status().Applied != g.nodes[1].Status().Applied {
					t.Errorf("%+v: node %d lacks the last save", c, id)
				}
			}
		})
	}
}

func TestAVoterThatFailsInAStreakDelaysOneSave(t *testing.T) {
	for _, lost := range []uint64{2, 3} {
		inGroup(t, 3, func(g *group) {
			slow := longerThan(2*delay, g.saveInARow(g.nodes[1], func(i int) { g.isolate(lost, i >= inARow/2) }))
			if len(slow) > 1 || len(longerThan(streakGap+2*delay, slow)) > 0 {
				t.Errorf("without node %d saves took %v", lost, slow)
			}
		})
	}
}

func TestWhoWaitsForEachSaveElsewhereSeldomMeetsAStreak(t *testing.T) {
	for _, reader := range []uint64{2, 3} {
		inGroup(t, 3, func(g *group) {
			began := time.Now()
			g.saveInARow(g.nodes[1], func(int) {
				for g.nodes[reader].Status().Applied < g.nodes[1].Status().Applied {
					time.Sleep(delay / 100)
				}
			})
			if took := time.Since(began); took > inARow*3*delay*11/10 {
				t.Errorf("on node %d they took %v to show", reader, took)
			}
		})
	}
}

func TestFewerThanOneInAHundredWhoWaitElsewhereMeetAStreak(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		var times []time.Duration
		for range 4 {
			began := time.Now()
			g.saveInARow(g.nodes[1], func(int) {
				for min(g.nodes[2].Status().Applied, g.nodes[3].Status().Applied) < g.nodes[1].Status().Applied {
					time.Sleep(delay / 10)
				}
				times, began = append(times, time.Since(began)), time.Now()
			})
		}
		if slow := longerThan(streakGap, times); len(slow) >= len(times)/100 {
			t.Errorf("%d of %d saves took long to show on all nodes: %v", len(slow), len(times), slow)
		}
	})
}
