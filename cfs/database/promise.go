package database

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/database/mark"
	"etcpve/cfs/tree"
)

// Forgot returns what this node has once made durable and the database lacks. It stays
// so, over restarts too, until CaughtUp.
func (d *Database) Forgot() command.Forgotten {
	d.writing.Lock()
	defer d.writing.Unlock()
	return d.forgot
}

// CaughtUp says that the log has all again that others may rely on, or that nobody
// relies on it.
func (d *Database) CaughtUp() error {
	d.writing.Lock()
	defer d.writing.Unlock()
	d.forgot = command.Forgotten{}
	if d.mark == nil {
		return nil
	}
	s := d.mark.State()
	s.Owes, s.Owed = false, command.Promise{}
	d.mark.Store(s)
	return d.mark.Sync()
}

// promise returns how far the log is durable. The caller holds writing.
func (d *Database) promise() command.Promise {
	return command.Promise{Term: d.hard.Term, Vote: d.hard.Vote, Last: d.logged.last, LastTerm: d.logged.lastTerm}
}

// keep notes beside the database what is durable in it. A new promise to others is
// synced; for an entry that would cost each save a second sync, and the kernel has it.
// The caller holds writing.
func (d *Database) keep(promised bool) {
	if d.mark == nil {
		return
	}
	s := d.mark.State()
	s.Now = d.promise()
	d.mark.Store(s)
	if promised {
		d.lament(d.mark.Sync())
	}
}

// openMark compares what was loaded with what was durable on this node, and goes on to
// note it.
func (d *Database) openMark(f found) error {
	if d.opt.Mark == "" {
		return nil
	}
	s, err, number := f.mark, f.markErr, f.number
	boot := mark.Boot()
	switch {
	case err == nil:
		d.forgot = d.compare(s, number, f.log < 0 && f.size > 0 && !s.Ended && s.Boot != boot)
	case !errors.Is(err, fs.ErrNotExist):
		d.forgot.Reason = "cannot read up to which index the log was durable: " + err.Error()
	case number != 0:
		d.forgot.Reason = "it was copied from another node or restored from a backup"
	}
	if d.forgot.Reason != "" {
		root, _ := d.tree.Get(tree.Root)
		d.opt.Log.Warn("the database is a copy or an older version: continuing with its content", "path", d.path,
			"index", d.logged.last, "saved", time.Unix(root.Mtime, 0).Format(time.DateTime), "err", d.forgot.Reason)
	}
	known := number
	if number == 0 {
		number = s.Number
	}
	if number == 0 {
		number = rand.Uint64()>>1 | 1
	}
	d.mark, err = mark.Create(d.opt.Mark, mark.State{Number: number, Boot: boot, File: mark.FileOf(d.path), Now: d.promise(), Owed: d.forgot.Promise, Owes: d.forgot.Reason != ""})
	if err != nil { // a disk that is full must not keep a tree from being read
		d.lament(err)
		return nil
	}
	if number == known {
		return nil
	}
	// Only now, when the file is sure to be there: a database with a number and without
	// the file is a copy.
	return d.w.transaction(func() error { return d.setMeta(metaMark, number) })
}

// lament says, once, that the mark does not work.
func (d *Database) lament(err error) {
	if err != nil && !d.markLost {
		d.markLost = true
		d.opt.Log.Warn("cannot record the log position, so an older copy of the database would not be noticed", "err", err)
	}
}

// compare says what the database lacks of what was durable on this node.
func (d *Database) compare(s mark.State, number uint64, logLost bool) (f command.Forgotten) {
	own := d.promise()
	f.Promise = s.Now
	switch {
	case number != 0 && number != s.Number:
		f.Reason = "it is not the database that this node used before"
	case own.Last < s.Now.Last && own.LastTerm <= s.Now.LastTerm:
		f.Reason = fmt.Sprintf("its log ends at index %d, but had been written up to %d", own.Last, s.Now.Last)
	case !own.Keeps(s.Now):
		f.Reason = fmt.Sprintf("it lacks Raft term %d, in which this node has voted", s.Now.Term)
	case logLost:
		f.Reason = "its write-ahead log is missing, after a power cut"
	case !s.Owes:
		return command.Forgotten{}
	default:
		f.Reason = "the node has not caught up since an older copy was restored"
	}
	if s.Owes {
		f.Promise = f.Promise.Join(s.Owed)
	}
	return f
}

// touch notes that the file is written to, or no longer is. The caller holds writing.
func (d *Database) touch(begins bool) {
	if d.mark == nil {
		return
	}
	s := d.mark.State()
	if s.File = 0; !begins {
		s.File = mark.FileOf(d.path)
	}
	d.mark.Store(s)
}
