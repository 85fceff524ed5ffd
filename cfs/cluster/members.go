package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"etcpve/cfs/consensus"
	"etcpve/cfs/consensus/voters"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/peer"
)

// How often the leader compares the group with the definition, and how much of
// the log a node may lack and still count as caught up.
const (
	reconcileEvery  = time.Second
	nearlyAll       = 256 // entries
	askTimeout      = 500 * time.Millisecond
	freshEvery      = 200 * time.Millisecond
	leaderlessEvery = 2 * time.Second
)

// reconcile lets the leader make the group what the definition asks for, one
// step at a time, until ctx ends.
func (c *Cluster) reconcile(ctx context.Context, peers *peer.Peers) {
	tick := time.NewTicker(reconcileEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if s := c.order.Status(); s.Leader == s.ID && s.Quorate {
			c.publish(ctx)
			c.adjust(ctx, peers, s)
		}
	}
}

// mostVoters is how many nodes may vote.
func mostVoters(d corosync.Definition) int { return cmp.Or(d.MaxVoters, voters.DefaultMax) }

// adjust takes the next step, if there is one. All new nodes become learners in one go, since
// that changes no majority.
func (c *Cluster) adjust(ctx context.Context, peers *peer.Peers, s consensus.Status) {
	step, ok := c.nextStep(ctx, peers, s)
	for ok && c.takeStep(ctx, s, step) && step.Act == voters.AddLearner {
		s = c.order.Status()
		step, ok = c.nextStep(ctx, peers, s)
		ok = ok && step.Act == voters.AddLearner
	}
}

// takeStep changes the group and reports whether it has.
func (c *Cluster) takeStep(ctx context.Context, s consensus.Status, step voters.Step) bool {
	role := map[voters.Act]consensus.Role{
		voters.AddLearner: consensus.Learner, voters.Promote: consensus.Voter,
		voters.Demote: consensus.Learner, voters.Remove: consensus.Gone,
	}[step.Act]
	c.log.Info("changing the raft membership", "step", step.String())
	ctx, cancel := context.WithTimeout(ctx, pieceTimeout)
	defer cancel()
	err := c.order.SetMember(ctx, s, uint64(step.ID), role)
	if err != nil {
		c.log.Warn("cannot change the raft membership", "step", step.String(), "err", err)
	}
	return err == nil
}

// nextStep plans a step. Only a learner that would be promoted is asked whether it has caught up.
func (c *Cluster) nextStep(ctx context.Context, peers *peer.Peers, s consensus.Status) (voters.Step, bool) {
	nodes := c.candidates(s)
	for {
		step, ok := voters.Plan(nodes, mostVoters(c.Definition()))
		if !ok || step.Act != voters.Promote {
			return step, ok
		}
		if _, name := c.route(uint64(step.ID)); c.caughtUp(ctx, peers, name, s.Commit) {
			return step, true
		}
		nodes[slices.IndexFunc(nodes, func(n voters.Node) bool { return n.ID == step.ID })].CaughtUp = false
	}
}

// candidates describes every node of the definition and of the group, as if all had caught up.
func (c *Cluster) candidates(s consensus.Status) []voters.Node {
	nodes := map[uint32]*voters.Node{}
	at := func(id uint64) *voters.Node {
		if nodes[uint32(id)] == nil {
			nodes[uint32(id)] = &voters.Node{ID: uint32(id)}
		}
		return nodes[uint32(id)]
	}
	for _, id := range s.Voters {
		at(id).Voter = true
	}
	for _, id := range s.Learners {
		at(id).Learner = true
	}
	for _, d := range c.Definition().Nodes {
		n := at(uint64(d.ID))
		n.Defined, n.Votes = true, d.Votes
		n.Alive, n.For = c.seen.Since(d.Name)
		n.Alive, n.CaughtUp = n.Alive || uint64(d.ID) == s.ID, true
	}
	list := make([]voters.Node, 0, len(nodes))
	for _, n := range nodes {
		list = append(list, *n)
	}
	return list
}

// caughtUp reports whether a node is nearly as far as the group. A node with an empty log never is,
// however short the group's log: it stays silent until the leader has removed it (see begin), and
// as a voter it could take the quorum that the leader needs for that.
func (c *Cluster) caughtUp(ctx context.Context, peers *peer.Peers, node string, commit uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	applied, err := where(ctx, peers, node)
	return err == nil && applied > 0 && applied+nearlyAll >= commit
}

// where asks a node which index it has applied last.
func where(ctx context.Context, peers *peer.Peers, node string) (uint64, error) {
	answer, err := peers.Call(ctx, node, kindWhere, nil)
	if err == nil && len(answer) != 8 {
		err = errNothing
	}
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(answer), nil
}

// begin lets a node whose log is empty back into the group. It may have been a
// voter and have confirmed what it no longer has, so it says nothing to the
// group until the leader has taken it out and so forgotten how far it was; then
// it comes in like a new node.
func (c *Cluster) begin(ctx context.Context, peers *peer.Peers) {
	for c.fresh.Load() {
		done, wait := c.requestRenewal(ctx, peers)
		// Of two nodes, the other one has all that was agreed on, and leads only with this node's vote.
		if done || len(c.Definition().Nodes) == 2 {
			c.fresh.Store(false)
			return
		}
		if sleep(ctx, wait) != nil {
			return
		}
	}
}

// requestRenewal asks the leader to call renew, or says when to try again. It finds the leader by
// asking a few nodes, likely voters first: connecting to all would overload a busy cluster further.
func (c *Cluster) requestRenewal(ctx context.Context, peers *peer.Peers) (done bool, wait time.Duration) {
	d, leaderless := c.Definition(), 0
	nodes := slices.DeleteFunc(slices.Clone(d.Nodes), func(n corosync.Node) bool { return n.Name == c.config.Node })
	slices.SortFunc(nodes, func(a, b corosync.Node) int { return cmp.Compare(a.ID, b.ID) })
	shuffle(nodes[min(len(nodes), mostVoters(d)):])
	for _, n := range nodes {
		asking, cancel := context.WithTimeout(ctx, relayCall)
		leader, err := peers.Call(asking, n.Name, kindLeader, nil)
		cancel()
		switch {
		case err == nil && len(leader) > 0:
			return call(ctx, peers, string(leader), kindFresh, nil) == nil, freshEvery
		case err == nil:
			if leaderless++; leaderless > mostVoters(d) {
				return false, leaderlessEvery
			}
		}
	}
	return false, freshEvery
}

func shuffle[T any](list []T) {
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

// leaderName returns "" unless this node has quorum.
func (c *Cluster) leaderName() (name string) {
	if s := c.order.Status(); s.Quorate {
		_, name = c.route(s.Leader)
	}
	return name
}

// renewInTurn waits for other changes of the group, of which there are many while nodes join.
func (c *Cluster) renewInTurn(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, pieceTimeout/2)
	defer cancel()
	err := c.renew(ctx, node)
	for errors.Is(err, consensus.ErrMembersChanged) && sleep(ctx, queuePoll) == nil {
		err = c.renew(ctx, node)
	}
	return err
}

// renew takes a node out of the group that has lost its log. Only the leader can.
func (c *Cluster) renew(ctx context.Context, node string) error {
	s := c.order.Status()
	n, defined := c.Definition().Node(node)
	switch id := uint64(n.ID); {
	case s.Leader != s.ID || !s.Quorate:
		return fmt.Errorf("node %s is not the cluster's leader: try again", c.config.Node)
	case !defined:
		return fmt.Errorf("node %s is not in the cluster", node)
	case slices.Contains(s.Voters, id), slices.Contains(s.Learners, id):
		if err := c.order.SetMember(ctx, s, id, consensus.Gone); err != nil {
			return err
		}
		c.log.Warn("node has lost its log and starts again from an empty one", "node", node)
	}
	return nil
}
