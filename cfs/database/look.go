package database

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"etcpve/cfs/database/mark"
)

// Reasons for which a database is not opened. Nothing was changed then.
var (
	// ErrDamaged says that something is not as it was written.
	ErrDamaged = errors.New("damaged")
	// ErrLost says that saves are missing that were acknowledged, and nobody else has.
	ErrLost = errors.New("committed changes are lost")
)

// checkedAtOnce is up to which size in bytes a file is checked as a whole before it is
// used, which takes 5 ms for 1 MiB. Of a larger one, what is loaded is.
const checkedAtOnce = 32 << 20

// found is what there is before a database is opened.
type found struct {
	size, log   int64 // of the file and its write-ahead log; -1 = there is none
	file        uint64
	mark        mark.State
	markErr     error
	proved      bool   // the tree was loaded, and is what the checksums say
	foreign     bool   // another daemon has changed the tree's rows
	number      uint64 // of the mark, by the database
	isPreceding bool   // written by a program without checksums
}

func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return -1
	}
	return info.Size()
}

// look reads what is there without writing anything, and refuses what would lose saves.
// SQLite itself ends the write-ahead log silently where it is damaged, and removes it
// when the file beside it is missing.
func (d *Database) look() (f found, err error) {
	f = found{size: sizeOf(d.path), log: sizeOf(d.path + "-wal"), file: mark.FileOf(d.path), markErr: fs.ErrNotExist}
	if d.opt.Mark != "" {
		f.mark, f.markErr = mark.Read(d.opt.Mark)
	}
	if f.size <= 0 {
		state := "empty"
		if f.size < 0 {
			state = "missing"
		}
		switch {
		case f.log > 0:
			return f, fmt.Errorf("%w: the file is %s, but has a write-ahead log %s-wal", ErrDamaged, state, d.path)
		case d.opt.ForceSingleNode && f.markErr == nil && f.mark.Now.Last > 1:
			return f, fmt.Errorf("%w: the file is %s, but had changes up to index %d", ErrLost, state, f.mark.Now.Last)
		}
		return f, nil
	}
	if sizeOf(d.path+"-journal") > 0 {
		return f, nil // of the field's daemon, which only a writer can take back
	}
	if f.log > 0 {
		if err := lookAtLog(d.path + "-wal"); err != nil {
			return f, err
		}
	}
	err = d.lookInside(&f)
	if corrupt(err) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if errors.Is(err, ErrDamaged) && f.log > 0 && f.isReplaced() {
		err = fmt.Errorf("%w; the database file was replaced, but %s-wal belongs to the previous one: remove it to start with the new file", err, d.path)
	}
	return f, err
}

// isReplaced reports whether the file is another one than this node had.
func (f found) isReplaced() bool {
	return f.markErr == nil && f.mark.File != 0 && f.mark.File != f.file
}

// lookInside loads the tree with a connection that cannot write.
func (d *Database) lookInside(f *found) (err error) {
	options := "mode=ro"
	if f.log <= 0 {
		options += "&immutable=1" // or it would make the files that are missing
	}
	if d.w, err = connect(d.path, options); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, d.w.close())
		d.w = nil
	}()
	if f.size <= checkedAtOnce {
		if err := d.w.check(); err != nil {
			return err
		}
	}
	f.isPreceding = true
	if err := d.w.each("SELECT 1 FROM sqlite_master WHERE name = 'sums'", nil, func([]driver.Value) error {
		f.isPreceding = false
		return nil
	}); err != nil {
		return err
	}
	if !f.isPreceding {
		if err := d.load(f); err != nil {
			return err
		}
	}
	return d.judge(*f)
}

// judge refuses a database whose end is gone, if nobody else has it. One that somebody
// has put in place of the former is what there shall be.
func (d *Database) judge(f found) error {
	if !d.opt.ForceSingleNode || f.markErr != nil {
		return nil
	}
	own, former := d.promise(), f.mark.Now
	if own.Last >= former.Last || own.LastTerm > former.LastTerm {
		return nil
	}
	if f.isReplaced() {
		return nil
	}
	return fmt.Errorf("%w: the log ends at index %d, but had changes up to %d; %s-wal is missing, truncated or damaged", ErrLost, own.Last, former.Last, d.path)
}

// check has SQLite look at the structure of the whole file.
func (c *conn) check() error {
	return c.each("PRAGMA quick_check(1)", nil, func(v []driver.Value) error {
		if said := text(v[0]); said != "ok" {
			return damaged("%s", strings.TrimSpace(strings.TrimPrefix(said, "*** in database main ***")))
		}
		return nil
	})
}
