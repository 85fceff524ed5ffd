package cfstest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/consensus/voters"
	"etcpve/fixtures/long"
)

var siteStories = []struct {
	name string
	run  func(*site)
}{
	{"failures at once", failuresAtOnce},
	{"shutdowns in turn", func(s *site) { stopsInTurn(s, voters.MachineShutsDown) }},
	{"stops in turn", func(s *site) { stopsInTurn(s, voters.DaemonStops) }},
	{"restarts", restarts},
	{"cluster shutdown", clusterShutdown},
	{"a full disk", fullDisk},
	{"any order", anyOrder},
}

func TestSixteenNodesKeepTheirQuorum(t *testing.T) {
	withBubbleRandom(t)
	for _, story := range siteStories {
		t.Run(story.name, func(t *testing.T) { atSite(t, 1, 16, story.run) })
	}
}

// TestSitesKeepTheirQuorum runs each story with 20 seeds, or SEEDS, and with every fifth of them on 50 nodes.
func TestSitesKeepTheirQuorum(t *testing.T) {
	long.Test(t, "file-system")
	withBubbleRandom(t)
	from, to := seeds(t, 20)
	for _, size := range []int{4, 7, 10, 16, 50} {
		for _, story := range siteStories {
			t.Run(fmt.Sprint(size, " nodes, ", story.name), func(t *testing.T) {
				t.Parallel()
				for seed := from; seed < to && !t.Failed(); seed++ {
					if size < 50 || seed%5 == 0 {
						atSite(t, seed, size, story.run)
					}
				}
			})
		}
	}
}

// failuresAtOnce kills as many voters as may fail, and again when their votes have moved. One more ends the quorum.
func failuresAtOnce(s *site) {
	if want := min((len(s.ids())-1)/2, 4); s.mayFail() != want {
		s.fail("%d voters may fail, want %d", s.mayFail(), want)
	}
	for s.mayFail() > 0 && len(s.failures) == 0 {
		s.kill(s.some(s.mayFail(), s.onlineVoters())...)
		s.save("after failures")
		s.awaitVotes()
	}
	s.kill(s.some(1, s.onlineVoters())...)
	if s.trySave() {
		s.fail("a minority of the voters %v has acknowledged a save", s.voters)
	}
}

// stopsInTurn stops all nodes without a pause, voters first, and starts only a majority of the last voters again.
func stopsInTurn(s *site, reason voters.Stop) {
	majority := s.mostVoters/2 + 1
	for len(s.online()) > majority && len(s.failures) == 0 {
		s.stop(reason, s.some(1, s.onlineVoters())...)
		if want := min(s.mostVoters, len(s.online())); reason == voters.MachineShutsDown && len(s.onlineVoters()) != want {
			s.fail("%d voters are online after a shutdown, want %d", len(s.onlineVoters()), want)
		}
		s.save("after a stop")
	}
	for _, id := range s.some(majority, s.online()) {
		s.stop(reason, id)
	}
	s.start(s.some(majority, s.voters)...)
	s.save("after a cold start")
}

// restarts restarts each node, as an upgrade does.
func restarts(s *site) {
	changes := s.changes
	for _, id := range s.some(12, s.ids()) {
		s.stop(voters.DaemonStops, id)
		s.pass(s.between(0, 3*time.Second))
		s.start(id)
		s.save("after a restart")
	}
	s.pass(voters.ReplaceAfter + 2*time.Second)
	if s.changes != changes {
		s.fail("restarts have changed the voters %d times", s.changes-changes)
	}
}

// clusterShutdown powers the nodes off at different times, and starts a majority of the voters from before.
func clusterShutdown(s *site) {
	before, changes := s.voters, s.changes
	s.limits.KeepsVoters = true
	s.stop(voters.MachineShutsDown, s.some(s.mayFail(), s.voters)...)
	s.pass(voters.ReplaceAfter + 2*time.Second)
	s.stop(voters.MachineShutsDown, s.online()...)
	if s.changes != changes {
		s.fail("the shutdown has changed the voters from %v to %v", before, s.voters)
	}
	s.start(s.some(len(before)/2+1, before)...)
	s.save("after a cold start")
	s.limits.KeepsVoters = false
}

// fullDisk pauses a voter that stays online.
func fullDisk(s *site) {
	if len(s.ids()) == s.mostVoters {
		return
	}
	full := s.members[s.some(1, s.voters)[0]].run
	full.mem.crammed = true
	s.save("beside a full disk")
	s.expect("its vote moves", voters.ReplaceAfter+5*time.Second, func() bool { return !slices.Contains(s.voters, full.id) })
	full.mem.crammed = false
}

// anyOrder stops, kills and starts nodes at random, also while votes move. Whenever a majority of the voters is online, saves succeed.
func anyOrder(s *site) {
	for range 30 {
		count := 1 + s.random.IntN(5)
		switch s.random.IntN(8) {
		case 0:
			s.kill(s.some(count, s.onlineVoters())...)
		case 1:
			s.kill(s.some(count, s.online())...)
		case 2:
			s.stop(voters.MachineShutsDown, s.some(count, s.onlineVoters())...)
		case 3:
			s.stop(voters.DaemonStops, s.some(count, s.online())...)
		case 4:
			killDuringAShutdown(s)
		default:
			s.start(s.some(2*count, s.offline())...)
		}
		if s.hasSureMajority() {
			s.save("with a majority of the voters")
		} else {
			s.trySave()
		}
		s.pass([]time.Duration{0, 0, time.Second, voters.ReplaceAfter}[s.random.IntN(4)])
	}
}

// killDuringAShutdown kills the leader while it moves a vote.
func killDuringAShutdown(s *site) {
	leader := s.leader()
	if leader == nil {
		return
	}
	others := slices.DeleteFunc(s.onlineVoters(), func(id uint64) bool { return id == leader.id })
	s.after(s.between(0, 40*time.Millisecond), func() { s.kill(leader.id) })
	s.stop(voters.MachineShutsDown, s.some(1, others)...)
	s.pass(40 * time.Millisecond)
}

// hasSureMajority reports whether a majority of the voters is online. A change of the voters that was
// interrupted may or may not take effect, so it takes one more voter while a log has such a change.
func (s *site) hasSureMajority() bool {
	return s.mayFail() > 0 || s.mayFail() == 0 && !s.isChanging()
}

// isChanging reports whether some log has a change of the members that no online voter knows to be committed.
func (s *site) isChanging() bool {
	known := uint64(0)
	for _, id := range s.onlineVoters() {
		known = max(known, s.members[id].disk.hard.Commit)
	}
	isOpen := func(e command.Entry) bool { return e.Kind == command.Membership && e.Index > known }
	return slices.ContainsFunc(s.ids(), func(id uint64) bool { return slices.ContainsFunc(s.members[id].disk.log, isOpen) })
}
