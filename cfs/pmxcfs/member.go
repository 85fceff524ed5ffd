package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"etcpve/cfs/cluster"
	"etcpve/cfs/cluster/home"
	"etcpve/cfs/command"
	"etcpve/cfs/consensus"
	"etcpve/cfs/control"
	"etcpve/cfs/format"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/join"
	"etcpve/cfs/layout"
	"etcpve/cfs/membership"
	"etcpve/cfs/mount/review"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"
)

// firstID is the number of a node that forms a group of its own.
const firstID = 1

// keptDatabases is how many databases from before a join are kept.
const keptDatabases = 10

// errRejoin ends a run after which the daemon begins anew with an empty database,
// to be filled by the cluster.
var errRejoin = errors.New("rejoin with the files of the cluster")

// errAlone ends a run after which the daemon goes on as a group of one.
var errAlone = errors.New("continue as a single node")

// errSeparated is errAlone for a node whose former cluster goes on without it.
var errSeparated = fmt.Errorf("removed from the cluster: %w", errAlone)

func (d *daemon) restartAlone(wasRemoved bool) {
	if wasRemoved {
		d.failed(errSeparated)
	} else {
		d.failed(errAlone)
	}
}

func (d *daemon) home() home.Home {
	return home.Home(filepath.Join(filepath.Dir(d.o.database), "cluster"))
}

// mark is where it is noted how far the log was durable: beside what the node needs to
// speak to its cluster, which is in no copy of the database either.
func (d *daemon) mark() string { return filepath.Join(string(d.home()), "durable") }

// beginAnew moves the database away that a node had before it entered its group. What
// was durable in it concerns nobody in the new one.
func (d *daemon) beginAnew() error {
	place := d.home()
	if !place.IsAnew() || d.o.local {
		return nil
	}
	if err := os.Remove(d.mark()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(setAside(d.o.database, time.Now()), place.Begun())
}

// convert begins the log of a database that a member of a Proxmox VE cluster has written.
func (d *daemon) convert() error {
	if d.db.Recovered().Base > 0 || d.o.witness {
		return nil
	}
	first, isConverted, err := cluster.Convert(d.home(), d.tree, d.o.node, time.Now())
	if err != nil {
		return err
	}
	if !isConverted {
		return nil
	}
	d.log.Info("taking over a cluster of Proxmox VE; it is read-only until a majority of its nodes has been converted", "node", d.o.node)
	_, err = d.db.Install(first)
	return err
}

// identity returns this node's number and whether it is in a cluster. A node of Proxmox VE is converted first.
func (d *daemon) identity(ctx context.Context) (id uint32, member bool, err error) {
	if d.o.local {
		return firstID, false, nil
	}
	if err := d.convert(); err != nil {
		return 0, false, err
	}
	own, err := cluster.Recognize(ctx, d.home(), d.o.node, cluster.Port)
	if errors.Is(err, fs.ErrNotExist) {
		return firstID, false, nil
	}
	return own.ID, err == nil, err
}

// isAlone reports whether no other node has what this one saves.
func (d *daemon) isAlone() bool {
	definition, _, err := d.home().Definition()
	return d.o.local || d.o.singleNode || errors.Is(err, fs.ErrNotExist) || err == nil && len(definition.Nodes) == 1
}

// writer is what the tree notes as the writer: 0 on a standalone node, as in the
// field.
func writer(id uint32, member bool) uint32 {
	if !member {
		return 0
	}
	return id
}

func (d *daemon) prepareCluster(id uint32, member bool) (err error) {
	d.cluster, err = cluster.New(cluster.Config{
		Node: d.o.node, ID: id, Home: d.home(), Timing: membership.LAN(), Fresh: member && d.db.Recovered().Base == 0,
		Tree: d.tree, History: virtual.LastContents(past{d.db}), Store: d.status, Log: d.clusterLog, Now: time.Now, Logger: d.log, Witness: d.o.witness, Local: d.o.local,
		Password: func(ctx context.Context, password string) error { return join.CheckPassword(ctx, "root", password) },
		Restart:  cluster.Restart{Empty: func() { d.failed(errRejoin) }, AsSingleNode: d.restartAlone},
	})
	if err == nil {
		d.status.OnSet(d.cluster.Tell)
		d.feed.anew(d.cluster.Reread)
	}
	return err
}

// startCluster takes part in the cluster, if there is one, and answers pvecm.
func (d *daemon) startCluster(ctx context.Context) error {
	socket, err := control.Listen(d.o.socket)
	if err != nil {
		return err
	}
	verbs := d.cluster.Verbs()
	verbs["replace"] = d.replaceTree
	d.spawn("control", func() error { return control.Serve(ctx, socket, verbs, d.log) })
	if !d.o.local {
		d.spawn("cluster", func() error { return d.cluster.Run(ctx) })
	}
	return nil
}

// gatedSaves sends saves through the cluster, which holds them back during a join with guests.
type gatedSaves struct {
	*consensus.Node
	cluster *cluster.Cluster
}

// Propose implements mount.Proposer.
func (s gatedSaves) Propose(ctx context.Context, c *command.Command) (tree.Result, error) {
	return s.cluster.Propose(ctx, c)
}

// awaitGuests delays the mount of a node that has joined with guests until its tree has them, or there is a reason to stop.
func (d *daemon) awaitGuests(ctx context.Context, stopping <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	var failure error
	watching.Go(func() {
		defer cancel()
		select {
		case <-ctx.Done():
		case <-stopping:
		case failure = <-d.fail:
		}
	})
	err := d.cluster.AwaitGuests(ctx, d.db.Flush)
	cancel()
	watching.Wait()
	return cmp.Or(failure, err)
}

// survive makes the group of one, as which this run has started, the one that
// every later run finds.
func (d *daemon) survive(ctx context.Context, id uint32) error {
	ctx, cancel := context.WithTimeout(ctx, quorumPatience)
	defer cancel()
	err := d.node.SetMember(ctx, d.node.Status(), uint64(id), consensus.Voter)
	if err == nil {
		err = d.db.Flush(ctx) // or a kill within the next seconds would bring the old group back
	}
	if err != nil {
		return fmt.Errorf("continue as a single node: %w", err)
	}
	return nil
}

// members is what .members shows. Its number rises with each change.
func (d *daemon) members() virtual.Cluster {
	r := d.cluster.Roll()
	c := virtual.Cluster{Name: r.Cluster, Config: int(r.Version), Quorate: r.Quorate, IsDiskFull: r.Full}
	show := func(n cluster.Member) virtual.Member {
		return virtual.Member{Name: n.Name, ID: int(n.ID), Online: n.Online, IP: n.Address, Protocol: n.Protocol, IsVoter: slices.Contains(r.Voters, n.Name)}
	}
	if r.Witness != nil {
		c.Witness = show(*r.Witness)
	}
	for _, n := range r.Nodes { // the quorum device is no node
		c.Nodes = append(c.Nodes, show(n))
	}
	d.shown.Lock()
	defer d.shown.Unlock()
	if text := fmt.Sprint(c); text != d.shownText && len(c.Nodes) > 0 {
		d.shownText = text
		d.shownChange++
	}
	c.Change = d.shownChange
	return c
}

// check returns what judges a save: the format of the file, and for the
// cluster's definition and gossip key also the cluster.
func (d *daemon) check(path string) review.Checker {
	files := view.New(d.tree.FS())
	if format.NeedsMembers(path) {
		files = files.With(map[string][]byte{".members": virtual.Members(d.o.node, d.members())})
	}
	c := format.NewChecker(path).In(files)
	if path == layout.GossipKey {
		return both{c, &cluster.GossipKeyReview{}}
	}
	if path != corosync.File || d.o.local {
		return c
	}
	return both{c, d.cluster.Review()}
}

// both refuses what either refuses; the second is asked for what the first lets
// pass.
type both struct{ first, second review.Checker }

// Write passes a part on to both.
func (b both) Write(part []byte) []text.Error {
	if refused := b.first.Write(part); len(refused) > 0 {
		return refused
	}
	return b.second.Write(part)
}

// End asks both for their verdict.
func (b both) End() (refused, warnings []text.Error) {
	refused, warnings = b.first.End()
	if len(refused) > 0 {
		return refused, warnings
	}
	refused, more := b.second.End()
	return refused, append(warnings, more...)
}

// asideName returns where setAside moves a database to.
func asideName(database string, now time.Time) string {
	return filepath.Join(cluster.BackupDir(filepath.Dir(database)), fmt.Sprintf("config-%d.db", now.Unix()))
}

// setAside moves a database out of the way and keeps the last few.
func setAside(database string, now time.Time) error {
	name := asideName(database, now)
	dir := filepath.Dir(name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, suffix := range []string{"", "-wal", "-shm"} {
		err := os.Rename(database+suffix, name+suffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	kept, err := filepath.Glob(filepath.Join(dir, "config-*.db"))
	if err != nil {
		return err
	}
	slices.Sort(kept)
	for _, old := range kept[:max(0, len(kept)-keptDatabases)] {
		for _, suffix := range []string{"", "-wal", "-shm"} {
			if err := os.Remove(old + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
