package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/cfs/format/corosync"
)

// handOverWithin is how long the removal of a node waits for the others to take over its vote.
const handOverWithin = 45 * time.Second

// errVoteNeeded refuses a definition that cuts off a voter without which the group has no majority.
var errVoteNeeded = errors.New("the other voters that are online are no majority")

// Remove takes a node out of the cluster. A node is cut off as soon as it is out of the definition,
// but the group needs a majority of its old voters to go on without it. So a node whose vote is
// needed for that gives up its vote first.
func (c *Cluster) Remove(ctx context.Context, node string) error {
	if node == c.config.Node {
		return errors.New("a node cannot remove itself: run this command on another node")
	}
	if err := c.removeNow(ctx, node); !errors.Is(err, errVoteNeeded) {
		return err
	}
	var id uint32
	_, err := c.edit(ctx, func(root *corosync.Section, d corosync.Definition) error {
		n, _ := d.Node(node)
		if id = n.ID; n.Votes == 0 {
			return errUnchanged
		}
		root.ClearVotes(node)
		return nil
	})
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, handOverWithin)
	defer cancel()
	for s := c.order.Status(); !s.Quorate || slices.Contains(s.Voters, uint64(id)); s = c.order.Status() {
		if sleep(waiting, queuePoll) != nil {
			return fmt.Errorf("node %s now has 0 votes in %s, but the other nodes have not taken over yet: see 'pvecm status', and run the command again", node, corosync.File)
		}
	}
	return c.removeNow(ctx, node)
}

// removeNow takes a node out of the definition, unless that would cost the quorum.
func (c *Cluster) removeNow(ctx context.Context, node string) error {
	_, err := c.edit(ctx, func(root *corosync.Section, old corosync.Definition) error {
		n, ok := old.Node(node)
		if !ok {
			return fmt.Errorf("node %s is not in the cluster", node)
		}
		d := old
		d.Nodes = slices.DeleteFunc(slices.Clone(d.Nodes), func(other corosync.Node) bool { return other.ID == n.ID })
		alive, voters := c.Alive(), c.order.Status().Voters
		if err := quorate(old, d, alive, c.lost()); err != nil {
			return fmt.Errorf("without node %s: %w", node, err)
		}
		if slices.Contains(voters, uint64(n.ID)) && !isMajority(d, alive, voters) {
			return fmt.Errorf("without node %s: %w", node, errVoteNeeded)
		}
		root.Remove(node)
		return nil
	})
	return err
}

// isMajority reports whether more than half of the voters are in a definition and online.
func isMajority(d corosync.Definition, alive []string, voters []uint64) bool {
	online := 0
	for _, n := range d.Nodes {
		if slices.Contains(voters, uint64(n.ID)) && slices.Contains(alive, n.Name) {
			online++
		}
	}
	return 2*online > len(voters)
}
