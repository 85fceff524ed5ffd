package consensus

import (
	"errors"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// errEnded says that Run was asked to end while there was no room.
var errEnded = errors.New("this node has stopped taking changes, because the disk with its database is full")

// append makes a round durable. While the disk has no room for it, the node stands still:
// the others go on without it, its tree can be read, and it goes on by itself.
func (n *Node) append(hard command.HardState, entries []command.Entry) error {
	err := n.opt.Storage.Append(hard, entries)
	if !errors.Is(err, tree.ErrNoSpace) {
		return err
	}
	n.log.Error("the disk is full: this node cannot store changes until space is freed", "index", n.saved, "err", err)
	n.full, n.silent = true, quorumTicks
	n.pulse.rest(false)
	for errors.Is(err, tree.ErrNoSpace) {
		n.publishStatus(n.status.Load().Applied)
		n.abandon()
		if err := n.standStill(); err != nil {
			return err
		}
		err = n.opt.Storage.Append(hard, entries)
	}
	n.full = false
	n.pulse.rest(n.isOnlyMember())
	if err == nil {
		n.log.Info("disk space is available again", "index", n.saved)
	}
	return err
}

// standStill lets one tick pass. To the others this node does not answer.
func (n *Node) standStill() error {
	for {
		select {
		case <-n.stop:
			return errEnded
		case <-n.clock:
			n.pulse.beat()
			n.ticks++
			return nil
		case all := <-n.proposals:
			fail(all, tree.ErrNoSpace)
		case <-n.messages:
		case <-n.reports:
		case do := <-n.calls:
			if err := do(); err != nil {
				return err
			}
		}
	}
}
