package main

import (
	"cmp"
	"context"
	"iter"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/members"
	"etcpve/cfs/keeper"
	"etcpve/cfs/mount"
	"etcpve/cfs/tree"
)

// newKeeper returns the keeper of this node's saves. It must not be used before there is a mount.
func (d *daemon) newKeeper(ctx context.Context, writer uint32) *keeper.Keeper {
	return keeper.New(keeper.Config{
		Tree: d.tree, Writer: writer, Log: d.log, Now: time.Now,
		Propose: func(c *command.Command) error { return d.mount.ProposeOwn(c) },
		Past:    func(path string) iter.Seq[string] { return d.pastVersions(ctx, path) },
		IsMember: func(node string) bool {
			_, member := d.cluster.Definition().Node(node)
			return member || node == d.o.node
		},
		IsUpgraded: d.isUpgraded,
		Repairing:  d.o.local,
		Report: func(message string) {
			d.record(clusterlog.Entry{Priority: clusterlog.Warning, Tag: "pmxcfs", PID: os.Getpid(), User: "root@pam", Message: message})
		},
	})
}

// isUpgraded reports whether all online members announce the protocol of this release. Just after
// a start, this node may not have heard of enough members to tell.
func (d *daemon) isUpgraded() bool {
	nodes, online := d.cluster.Roll().Nodes, 0
	for _, n := range nodes {
		if n.Online && n.Name != d.o.node && n.Protocol < members.ProtocolPVE93 {
			return false
		}
		if n.Online {
			online++
		}
	}
	return 2*online >= len(nodes)
}

// guardsOn returns the function that gives the stage of a transaction the guards of a single save.
func (d *daemon) guardsOn(ctx context.Context, moves guestMoves, k *keeper.Keeper) func(*tree.Tree, mount.Proposer) mount.Guards {
	return func(stage *tree.Tree, p mount.Proposer) mount.Guards {
		staged := moves
		staged.Proposer, staged.tree = p, stage
		return mount.Guards{Proposer: &staged, Protect: protector{d, stage}.protect, Keeper: k.On(stage, func(c *command.Command) error {
			c.Time = time.Now().Unix()
			r, err := p.Propose(ctx, c)
			return cmp.Or(err, r.Err)
		})}
	}
}

// runKeeper has the keeper look after removed files until ctx ends.
func (d *daemon) runKeeper(ctx context.Context, k *keeper.Keeper) {
	wake := make(chan struct{}, 1)
	ring := func() {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	d.feed.anew(ring)
	d.feed.note(func(changes []tree.Change) {
		if slices.ContainsFunc(changes, func(c tree.Change) bool {
			return strings.HasPrefix(c.Path, kept.Dir) || c.Kind == tree.Removed && strings.HasSuffix(c.Path, ".fw")
		}) {
			ring()
		}
	})
	d.work.Go(func() { k.Run(ctx, wake) })
}

// pastVersions returns the contents that the history has of a file, newest first.
func (d *daemon) pastVersions(ctx context.Context, path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		all, _ := d.db.Revisions(ctx, path) // what cannot be read is no known version
		for _, r := range slices.Backward(all) {
			if r.Removed {
				continue
			}
			content, err := d.db.Content(ctx, path, r.Index)
			if err != nil || !yield(string(content)) {
				return
			}
		}
	}
}
