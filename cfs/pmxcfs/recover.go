package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"etcpve/cfs/database"
)

// recoverDatabase replaces a database that is damaged by what is whole of it, and says
// what is lost. The damaged files are kept aside. On a node whose cluster has the tree
// they only go: the node takes everything from the others.
func recoverDatabase(o options, out io.Writer) error {
	log := slog.New(slog.DiscardHandler)
	if err := keepPrivate(o.database, log); err != nil {
		return err
	}
	instance, err := lock(o.database, o.mount, log)
	if err != nil {
		return err
	}
	defer instance.Close()
	d := &daemon{o: o, log: log}
	now := time.Now()
	if o.restore != "" {
		return restoreDatabase(d, now, out)
	}
	if !d.isAlone() {
		if err := setAside(o.database, now); err != nil {
			return err
		}
		fmt.Fprintf(out, "The database was moved to %s. Start pmxcfs: this node will fetch the files from the other nodes.\n", asideName(o.database, now))
		return nil
	}
	fresh := o.database + ".recovered"
	r, err := database.Recover(o.database, fresh, database.Options{Mark: d.mark()})
	empty := errors.Is(err, database.ErrNothingWhole)
	if err != nil && !empty {
		return err
	}
	if err := d.putInPlace(fresh, now); err != nil {
		return err
	}
	if empty {
		fmt.Fprintf(out, "No data is intact, so /etc/pve will be empty: restore a backup with 'pvecm restore FILE'.\nlost: everything but %s\n", asideName(o.database, now))
		return nil
	}
	fmt.Fprintf(out, "%d files are intact. The damaged database is kept as %s.\n", r.Files, asideName(o.database, now))
	for _, what := range r.Lost {
		fmt.Fprintf(out, "lost: %s\n", what)
	}
	return nil
}

// putInPlace makes a new file the database, if it is there, and keeps the former aside.
func (d *daemon) putInPlace(fresh string, now time.Time) error {
	if err := setAside(d.o.database, now); err != nil {
		return err
	}
	for _, err := range []error{os.Rename(fresh, d.o.database), os.Remove(d.mark())} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// restoreDatabase makes the tree of a backup that of a node which is in no cluster. The
// group that the backup was made in does not come along: the node would wait for it.
func restoreDatabase(d *daemon, now time.Time, out io.Writer) error {
	if !d.isAlone() {
		return errors.New("this node is a member of a cluster: start pmxcfs first, then run 'pvecm restore'")
	}
	read, fresh := d.o.database+".read", d.o.database+".restored"
	t, err := database.ReadBackup(d.o.restore, read)
	if err != nil {
		return err
	}
	if err := errors.Join(database.Create(fresh, t.State()), os.Remove(read)); err != nil {
		return err
	}
	if err := d.putInPlace(fresh, now); err != nil {
		return err
	}
	fmt.Fprintf(out, "The backup %s was restored. The previous database is kept as %s. Start pmxcfs now.\n", d.o.restore, asideName(d.o.database, now))
	return nil
}
