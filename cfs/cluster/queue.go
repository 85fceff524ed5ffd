package cluster

import (
	"context"
	"errors"
	"maps"
	"time"

	"etcpve/cfs/consensus"
	"etcpve/cfs/format/corosync"
)

// Limits of the queue of joining nodes.
const (
	// maxArriving is how many nodes may be in the definition without following the log yet. Each
	// newcomer loads the whole tree and makes every member connect to it.
	maxArriving = 3
	// arriveWithin is how long a node that was let in holds up the queue.
	arriveWithin = time.Minute
	// quorumWithin is how long a join waits for a quorum that is lost, as during an election.
	quorumWithin = 10 * time.Second
	queuePoll    = 100 * time.Millisecond
)

// A joinQueue lets nodes in one at a time, and no faster than they arrive in the group.
type joinQueue struct {
	turn     chan struct{}        // holds a value while a node is let in; guards arriving
	arriving map[string]time.Time // when each was let in
}

func newJoinQueue() joinQueue {
	return joinQueue{turn: make(chan struct{}, 1), arriving: map[string]time.Time{}}
}

// inTurn calls enter for a node when its turn has come, and again while the quorum is briefly lost.
func (c *Cluster) inTurn(ctx context.Context, node string, enter func() error) error {
	q := &c.joins
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for c.countArriving(ctx) >= maxArriving {
		if err := sleep(ctx, queuePoll); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	err := enter()
	for began := time.Now(); errors.Is(err, consensus.ErrNoQuorum) && time.Since(began) < quorumWithin && sleep(ctx, queuePoll) == nil; {
		err = enter()
	}
	if err == nil {
		q.arriving[node] = time.Now()
	}
	return err
}

// countArriving returns how many of the nodes that this member has let in are still on their way.
func (c *Cluster) countArriving(ctx context.Context) int {
	s := c.order.Status()
	file, _ := c.config.Tree.Lookup(corosync.File)
	d, _ := define(file.Data) // c.Definition may still lack the node that was let in last
	maps.DeleteFunc(c.joins.arriving, func(node string, since time.Time) bool {
		n, isDefined := d.Node(node)
		if !isDefined || time.Since(since) > arriveWithin {
			return true
		}
		return c.seen.IsAlive(node) && electorate{c}.IsReady(ctx, n.ID, s.Commit)
	})
	return len(c.joins.arriving)
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
