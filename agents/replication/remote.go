package replication

import (
	"context"
	"errors"
	"fmt"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/layout"
)

// This file lets replication/remote use both ends of a run across two clusters.

// A RemoteTarget is the node of another cluster that gets the copy.
type RemoteTarget struct {
	Name    string // for messages
	Connect func(context.Context) (*tunnel.Conn, error)
}

// connect opens the connection of a run.
func (s *source) connect(ctx context.Context) (*protocol.Link, error) {
	if s.remote == nil {
		return protocol.Dial(ctx, s.node.tunnel(), s.job.Target, s.say)
	}
	conn, err := s.remote.Connect(ctx)
	return &protocol.Link{Conn: conn, Node: s.remote.Name, Say: s.say}, err
}

// SendRemote runs a job whose target is replica.Remote. The caller keeps other runs away from the guest.
func (n Node) SendRemote(ctx context.Context, j Job, to RemoteTarget, now int64, say Say) (schedule.Outcome, error) {
	return n.replicate(ctx, j, now, say, purpose{remote: &to})
}

// A RemoteSource is another cluster that sends a guest. Nothing that it sends is trusted.
type RemoteSource struct {
	VMID uint32 // of the standby
	Job  string

	// Place returns where and how an offered volume is stored, or refuses it.
	Place func(protocol.Offer) (protocol.Offer, error)
	// Admit returns what is recorded of a state that the source commits, or refuses it.
	Admit func(replica.Copy) (replica.Copy, error)
}

// ReceiveRemote takes one run from another cluster into the copy of a standby on this node.
func (n Node) ReceiveRemote(ctx context.Context, c *tunnel.Conn, from RemoteSource) error {
	prepared := false
	return n.receiveRun(ctx, c, func(q *protocol.Request) error {
		var sent protocol.Request
		if err := c.Receive(&sent); err != nil {
			return fmt.Errorf("the connection to the other cluster was lost: %w", err)
		}
		*q = protocol.Request{Protocol: sent.Protocol, Ask: sent.Ask, Job: from.Job, VMID: from.VMID, Key: sent.Key}
		err := from.admit(sent, q, prepared)
		if prepared = true; err != nil {
			_ = c.Send(protocol.Answer{Error: err.Error()}) // the caller reports it too
		}
		return err
	})
}

// admit copies into q what a request of another cluster may ask for.
func (from RemoteSource) admit(sent protocol.Request, q *protocol.Request, prepared bool) error {
	switch {
	case sent.Ask == protocol.AskPrepare && !prepared:
		keys := map[string]bool{}
		for _, o := range sent.Offers {
			placed, err := from.Place(o)
			if err == nil && keys[placed.Key] {
				err = errors.New("the source has offered it twice")
			}
			if err != nil {
				return fmt.Errorf("%.20s: %w", o.Key, err)
			}
			keys[placed.Key], q.Offers = true, append(q.Offers, placed)
		}
	case sent.Ask == protocol.AskCommit && prepared && sent.Copy != nil:
		admitted, err := from.Admit(*sent.Copy)
		q.Copy = &admitted
		return err
	case !prepared || sent.Ask != protocol.AskHashes && sent.Ask != protocol.AskBlocks:
		return fmt.Errorf("another cluster may not send the replication request '%.20s'", sent.Ask)
	}
	return nil
}

// Settle applies or discards the journals that an interrupted run has left for this node's copy of a
// guest. The caller has the guest's turn.
func (n Node) Settle(ctx context.Context, g job.Job) error {
	return (&keeper{node: n, guest: g}).settle(ctx)
}

// CheckCopy refuses this node's copy of a standby if the guest cannot start from it. force accepts a damaged one.
func (n Node) CheckCopy(ctx context.Context, g job.Job, own replica.Copy, force bool) error {
	return (&keeper{node: n, guest: g}).checkCopy(ctx, own, force)
}

// PrepareForStart readies the volumes of a checked copy for the guest's start.
func (n Node) PrepareForStart(ctx context.Context, g job.Job, own replica.Copy) error {
	return (&keeper{node: n, guest: g}).prepareForStart(ctx, own)
}

// Guest returns the context for work on a guest outside of a task.
func (n Node) Guest(kind layout.Kind, vmid uint32) job.Job { return n.guest(kind, vmid) }

// Scheduler returns a scheduler that keeps the logs of its jobs on this node. line gets their lines too, and may be nil.
func (n Node) Scheduler(line func(string)) schedule.Scheduler { return n.scheduler(line) }
