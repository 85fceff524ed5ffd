package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"etcpve/cfs/database"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/layout/statefile"
	"etcpve/cfs/tree"
)

// heldFiles are what makes a node the member that it was: its database, and what is noted
// beside it. The database comes last: where it is, all is.
func (d *daemon) heldFiles() map[string]string {
	return map[string]string{
		"durable": filepath.Join(string(d.home()), "durable"), "config.db-wal": d.o.database + "-wal", "config.db": d.o.database,
	}
}

var heldOrder = []string{"durable", "config.db-wal", "config.db"}

func (d *daemon) held() string { return filepath.Join(string(d.home()), "held") }

// settleLocal begins or ends local mode. A member in local mode works on its tree as a group
// of one, which its cluster must never hear of. So what it was is held meanwhile. If the
// operator has removed corosync.conf, the node goes on alone for good; else it is again what
// it was, and the tree of local mode is kept as a backup.
func (d *daemon) settleLocal() error {
	_, _, err := d.home().Definition()
	member := !errors.Is(err, fs.ErrNotExist)
	_, err = os.Stat(d.held())
	isHeld := err == nil
	switch {
	case d.o.local && member && !isHeld:
		if err := d.hold(); err != nil {
			return fmt.Errorf("cannot enter local mode (pmxcfs -l): saving this node's cluster keys in /var/lib/pve-cluster failed: %w", err)
		}
	case !d.o.local && isHeld:
		if err := d.endLocal(); err != nil {
			return fmt.Errorf("cannot return from local mode (pmxcfs -l) to the cluster: %w", err)
		}
	}
	d.o.singleNode = d.o.singleNode || d.o.local
	return nil
}

// prepareSeparation runs before the agents see the tree. A failure does not stop the mount, which a repair needs.
func (d *daemon) prepareSeparation(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := d.cluster.Separate(ctx).Err(); err != nil {
		d.log.Error("this node may act on the guests or backups of its cluster", "err", err)
	}
}

// hold copies what makes this node a member.
func (d *daemon) hold() error {
	next := d.held() + ".tmp"
	if err := errors.Join(os.RemoveAll(next), os.Mkdir(next, 0o700)); err != nil {
		return err
	}
	for name, path := range d.heldFiles() {
		if err := copyHeld(path, filepath.Join(next, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := statefile.SyncDir(next); err != nil {
		return err
	}
	return statefile.Rename(next, d.held())
}

func copyHeld(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}

// endLocal makes the node what the operator has left it as. A crash in between leaves
// enough to begin again.
func (d *daemon) endLocal() error {
	if _, err := os.Stat(d.o.database); err == nil {
		singleNode, err := d.leftAlone()
		if err != nil {
			return err
		}
		if singleNode {
			d.log.Warn("corosync.conf was removed in local mode: this node no longer belongs to a cluster", "node", d.o.node)
			return errors.Join(d.home().Leave(), os.RemoveAll(d.held()))
		}
		d.log.Warn("local mode has ended: this node is in its cluster again, and the changes made in local mode are kept only as a backup",
			"path", filepath.Join(filepath.Dir(d.o.database), "backup"))
		if err := setAside(d.o.database, time.Now()); err != nil {
			return err
		}
	}
	files := d.heldFiles()
	for _, name := range heldOrder {
		if err := statefile.Rename(filepath.Join(d.held(), name), files[name]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.RemoveAll(d.held())
}

// leftAlone reports whether the tree of local mode has no definition any more. One that is
// newer than what this node knows, as when all nodes get other addresses, counts from now on.
func (d *daemon) leftAlone() (bool, error) {
	t := tree.New()
	db, err := database.Open(d.o.database, t, database.Options{Log: d.log, IsConfiguration: isConfiguration})
	if err != nil {
		return false, err
	}
	defer db.Close()
	e, defined := t.Lookup(corosync.File)
	if !defined || len(e.Data) == 0 {
		return true, nil
	}
	known, _, err := d.home().Definition()
	if err != nil {
		return false, err
	}
	root, err := corosync.Parse(string(e.Data))
	if err != nil {
		return false, err
	}
	now, err := corosync.Define(root)
	if err != nil {
		return false, err
	}
	if _, member := now.Node(d.o.node); member && now.Cluster == known.Cluster && now.Version > known.Version {
		return false, d.home().Note(e.Data)
	}
	return false, nil
}
