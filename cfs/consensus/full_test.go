package consensus

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// TestAFullDiskStopsItsNodeAlone fills the disk of the leader, of a follower, and of both.
func TestAFullDiskStopsItsNodeAlone(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		for round, count := range []int{1, 1, 2} {
			full := []*machine{g.leader(), g.others(g.leader())[0]}
			if round == 1 {
				full = full[1:]
			}
			for _, m := range full[:count] {
				m.disk.cram(true)
			}
			rest := g.others(full[0])[1]
			_, _ = g.save(rest, fmt.Sprint("notices", round)) // it may last until there is another leader
			time.Sleep(quorumTicks * TickEvery)
			took, err := g.save(full[0], "refused")
			if !errors.Is(err, tree.ErrNoSpace) || took > 0 || !full[0].Status().Full || full[0].Quorate() {
				t.Errorf("round %d: save on a node without room: %v after %v, %+v", round, err, took, full[0].Status())
			}
			if !has(full[0], "before") && round > 0 {
				t.Error("the tree cannot be read any more")
			}
			if count == 1 {
				g.mustSave(rest, "before")
			}
			for _, m := range full {
				m.disk.cram(false)
			}
			g.mustSave(g.leader(), fmt.Sprint("after", round))
			g.same(g.nodes[1], g.nodes[2], g.nodes[3])
		}
	})
}

func TestANodeWithoutRoomEnds(t *testing.T) {
	inGroup(t, 1, func(g *group) {
		l := g.leader()
		l.disk.cram(true)
		if took, err := g.save(l, "f"); err == nil || took > time.Second {
			t.Errorf("save: %v after %v", err, took)
		}
		l.stop()
		if err := <-l.ended; err != nil {
			t.Error(err)
		}
	})
}

// TestANodeWithoutRoomTellsNothingThatItCouldNotReplace has a deposed leader hear what is agreed
// on in place of its last entry, when its disk is full.
func TestANodeWithoutRoomTellsNothingThatItCouldNotReplace(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		old := g.leader()
		g.isolate(old.opt.ID, true)
		for i := range 3 {
			g.propose(old, &command.Command{Op: command.Write, Path: fmt.Sprint("never agreed on", i)})
		}
		g.mustSave(g.leader(), "agreed on")
		agreed := old.Status().Applied
		bundle, err := g.leader().Committed(g.within(time.Second), agreed)
		if err != nil {
			t.Fatal(err)
		}
		old.disk.cram(true)
		if err := old.Step(g.t.Context(), bundle); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); !old.Status().Full {
			t.Fatal("there was room")
		}
		if told, _ := old.Committed(g.within(time.Second), agreed); len(told) > 0 {
			t.Errorf("told as agreed on: %q", told)
		}
		if p, err := old.Position(g.within(time.Second)); err != nil || p.Commit != agreed {
			t.Errorf("position %+v, %v: the log is agreed on up to %d", p, err, agreed)
		}
	})
}
