package cluster

import (
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"etcpve/cfs/cluster/home"
	"etcpve/cfs/command"
	"etcpve/cfs/consensus"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/join"
	"etcpve/cfs/join/arrival"
	"etcpve/cfs/tree"
)

// This file is the part of a node that joins with guests; arrive.go is the member's.

// A saveGate holds saves back while the cluster looks at this node's files. One that was acknowledged
// after they were read would be lost with the old database.
type saveGate struct {
	slots   *semaphore.Weighted // a save holds one, a join all
	hasLeft bool                // the tree is given up; guarded by slots
}

const allSlots = math.MaxInt64

// Propose is how the mount saves.
func (c *Cluster) Propose(ctx context.Context, save *command.Command) (tree.Result, error) {
	if err := c.gate.slots.Acquire(ctx, 1); err != nil {
		return tree.Result{}, fmt.Errorf("%w: %w", consensus.ErrNoQuorum, err)
	}
	defer c.gate.slots.Release(1)
	if c.gate.hasLeft {
		return tree.Result{}, consensus.ErrNoQuorum
	}
	return c.order.Propose(ctx, save)
}

// ownsTree reports whether this node's tree is its own, and not a copy of one that other nodes have too.
func (c *Cluster) ownsTree() bool {
	file, _ := c.config.Tree.Lookup(corosync.File)
	inTree, _ := define(file.Data) // a standalone node has none
	isOther := func(n corosync.Node) bool { return n.Name != c.config.Node }
	return !slices.ContainsFunc(slices.Concat(inTree.Nodes, c.Definition().Nodes), isOther)
}

// askWithGuests is ask for a node whose guests come along.
func (c *Cluster) askWithGuests(ctx context.Context, r join.Request, contact join.Contact) (w join.Welcome, err error) {
	if err := join.AskTakesGuests(ctx, r, contact); err != nil {
		return w, err
	}
	if err := c.beginJoining(); err != nil {
		return w, err
	}
	if err := c.gate.slots.Acquire(ctx, allSlots); err != nil {
		return w, err
	}
	defer c.gate.slots.Release(allSlots)
	offer, err := arrival.NewOffer(c.config.Tree.FS(), c.config.History)
	if err != nil {
		return w, err
	}
	if r.Offer, err = offer.Pack(); err != nil {
		return w, err
	}
	w, err = c.ask(ctx, r, contact)
	c.gate.hasLeft = c.gate.hasLeft || err == nil
	return w, err
}

// beginJoining stores a key for the join, unless an earlier attempt has.
func (c *Cluster) beginJoining() error {
	j, err := c.config.Home.Joining()
	if err != nil {
		return err
	}
	if j.Key != "" {
		return nil
	}
	_, key, err := join.NewKey()
	if err != nil {
		return err
	}
	return c.config.Home.SaveJoining(home.Joining{Key: string(key)})
}

// ask sends the request to join, and stores what the cluster gives this node.
func (c *Cluster) ask(ctx context.Context, r join.Request, contact join.Contact) (w join.Welcome, err error) {
	j, err := c.config.Home.Joining()
	if err != nil {
		return w, err
	}
	private, err := c.keyOf(j)
	if err != nil {
		return w, err
	}
	r.Running = c.runningGuests()
	w, key, err := join.Ask(ctx, r, private, contact, c.config.Now())
	if err != nil {
		return w, err
	}
	if _, err := define(w.Definition); err != nil {
		return w, fmt.Errorf("the cluster's configuration (corosync.conf) is not usable: %w", err)
	}
	if j.Key != "" {
		j.Index = w.Index
		if err := c.config.Home.SaveJoining(j); err != nil {
			return w, err
		}
	}
	return w, c.config.Home.Settle(w, key)
}

func (c *Cluster) keyOf(j home.Joining) (crypto.Signer, error) {
	if j.Key == "" {
		return c.joinKey()
	}
	return join.ParseKey([]byte(j.Key))
}

// hasJoinedWith reports whether this node is a member by the key of a join.
func (c *Cluster) hasJoinedWith(j home.Joining) (bool, error) {
	private, err := c.keyOf(j)
	if err != nil {
		return false, err
	}
	public, err := x509.MarshalPKIXPublicKey(private.Public())
	own, _ := c.Definition().Node(c.config.Node)
	return own.Key == join.KeyOf(public), err
}

const (
	guestsPoll   = 10 * time.Millisecond
	guestsRemind = 30 * time.Second
)

// AwaitGuests returns when the tree has the guests that this node has brought into its cluster, and flush has
// made that durable. The tree must not be mounted before, or the agents would take the guests for deleted.
func (c *Cluster) AwaitGuests(ctx context.Context, flush func(context.Context) error) error {
	j, err := c.config.Home.Joining()
	if err != nil {
		return err
	}
	if j.Key == "" {
		return nil
	}
	hasJoined, err := c.hasJoinedWith(j)
	if err != nil {
		return err
	}
	if !hasJoined { // the node has its old tree, and may ask again
		return nil
	}
	for reminded := time.Now(); c.config.Tree.Index() < j.Index; {
		if time.Since(reminded) > guestsRemind {
			reminded = time.Now()
			c.log.Warn("the tree is not mounted until the cluster has sent the files of this node's guests, which keep running; see 'pvecm status'")
		}
		if err := sleep(ctx, guestsPoll); err != nil {
			return fmt.Errorf("wait for the files of this node's guests: %w", err)
		}
	}
	if err := flush(ctx); err != nil {
		return err
	}
	return c.config.Home.EndJoining()
}
