package database

import (
	"context"
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/command"
	"etcpve/cfs/database/mark"
	"etcpve/cfs/tree"
)

// ErrNothingWhole is the reason for which there is nothing to recover.
var ErrNothingWhole = errors.New("no part of the database could be verified as intact")

// Recovery says what Recover has found.
type Recovery struct {
	Files int      // in the recovered tree
	Lost  []string // what could not be proved whole, a line each
}

// Recover makes a database at to from what can be proved whole of the one at from, whose
// files it only reads. opt.Mark says how far that one had come.
//
// The beginning is what SQLite itself would read, if it is whole, with its history; else
// the entries of the tree whose checksums are right. Then come the changes that are
// found further on, behind a gap too: each save is a whole file.
func Recover(from, to string, opt Options) (r Recovery, err error) {
	opt.setDefaults()
	defer func() {
		if err != nil {
			removeDatabase(to)
			err = fmt.Errorf("recover %s: %w", from, err)
		}
	}()
	all := to + ".all"
	defer removeDatabase(all)
	if _, err := assemble(from, all, true); err != nil {
		return r, err
	}
	// Where the definition of one table is damaged, the others can be read.
	rest, err := connect(all, "immutable=1&mode=ro&_writable_schema=1")
	if corrupt(err) {
		err = errors.Join(ErrNothingWhole, err)
	}
	if err != nil {
		return r, err
	}
	defer rest.close()
	d, err := begin(from, to, rest, opt, &r)
	if err != nil {
		return r, err
	}
	err = d.follow(rest, opt.Mark, &r)
	for _, e := range d.tree.State().Entries {
		if !e.Dir {
			r.Files++
		}
	}
	return r, errors.Join(err, d.Close())
}

func removeDatabase(path string) {
	for _, suffix := range []string{"", "-wal", "-shm"} {
		os.Remove(path + suffix) // what is not there need not go
	}
}

// assemble copies a database and puts the pages of its write-ahead log in their places: up
// to the first frame that is not whole, or all that are. It reports whether all were.
func assemble(from, to string, beyond bool) (whole bool, err error) {
	removeDatabase(to)
	out, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if in, e := os.Open(from); e == nil {
		_, err = io.Copy(out, in)
		if err = errors.Join(err, in.Close()); err != nil {
			return false, err
		}
	}
	log, err := openLog(from + "-wal")
	if errors.Is(err, os.ErrNotExist) || err == nil && log == nil {
		return true, nil
	}
	if err != nil {
		return false, ignoreDamage(err) // without its head, no frame can be proved
	}
	defer log.f.Close()
	return log.copyBack(out, beyond)
}

func ignoreDamage(err error) error {
	if errors.Is(err, ErrDamaged) {
		return nil
	}
	return err
}

// copyBack writes the pages of whole transactions to out.
func (r *walReader) copyBack(out *os.File, beyond bool) (whole bool, err error) {
	pages := map[uint32][]byte{} // of the transaction that has not ended
	whole = true
	for {
		ok, own, err := r.next()
		if err != nil {
			return whole, nil
		}
		if !ok || !own {
			if whole = false; !beyond {
				return whole, nil
			}
			continue
		}
		pages[binary.BigEndian.Uint32(r.frame)] = append([]byte(nil), r.frame[frameHeader:]...)
		if !r.commits() {
			continue
		}
		for number, page := range pages {
			if _, err := out.WriteAt(page, int64(number-1)*int64(r.page)); err != nil {
				return whole, err
			}
		}
		clear(pages)
	}
}

// begin opens the new database with what is whole at once.
func begin(from, to string, rest *conn, opt Options, r *Recovery) (*Database, error) {
	opt.Mark, opt.ForceSingleNode = "", false
	if _, err := assemble(from, to, false); err != nil {
		return nil, err
	}
	t := tree.New()
	if d, err := Open(to, t, opt); err == nil && d.Recovered().Base > 0 {
		entries, err := d.Entries(d.applied.index+1, d.logged.last+1, 1<<40)
		if err == nil {
			_, _, err = d.Apply(entries, nil)
		}
		if err == nil || d.logged.last == d.applied.index {
			return d, nil
		}
		d.Abandon()
	} else if err == nil {
		d.Abandon()
	}
	removeDatabase(to)
	s := salvage(rest, r)
	if len(s.Tree) == 0 {
		return nil, ErrNothingWhole
	}
	d, err := Open(to, tree.New(), opt)
	if err != nil {
		return nil, err
	}
	if _, err := d.Install(s); err != nil {
		return nil, errors.Join(err, d.Abandon())
	}
	return d, nil
}

// follow carries out the changes that are found after those that the database has.
func (d *Database) follow(rest *conn, marked string, r *Recovery) error {
	last := d.logged.last
	if s, err := mark.Read(marked); marked != "" && err == nil {
		last = max(last, s.Now.Last)
	}
	// Of a table that is damaged, the greatest may not be found by asking for it.
	_ = rest.each("SELECT max(idx) FROM log", nil, func(v []driver.Value) error {
		last = max(last, min(number(v[0]), last+1<<20))
		return nil
	})
	gap := uint64(0) // its first change
	for index := d.logged.last + 1; index <= last; index++ {
		e, err := entryAt(rest, index)
		if err != nil && gap == 0 {
			gap = index
		}
		if gap != 0 && (err == nil || index == last) {
			end := index
			if err == nil {
				end--
			}
			r.Lost = append(r.Lost, fmt.Sprintf("changes %d to %d%s", gap, end, hint(rest, gap, end)))
			gap = 0
		}
		if err != nil {
			continue
		}
		e.Index, e.Term = d.logged.last+1, max(e.Term, d.logged.lastTerm)
		if e.Kind != command.Change {
			e.Kind, e.Data = command.Change, nil // members are not what they were
		}
		if err := d.carryOut(e, index, r); err != nil {
			return err
		}
	}
	return d.Flush(context.Background())
}

func (d *Database) carryOut(e command.Entry, was uint64, r *Recovery) error {
	hard := d.hard
	hard.Term, hard.Commit = max(hard.Term, e.Term), e.Index
	if err := d.Append(hard, []command.Entry{e}); err != nil {
		return err
	}
	results, _, err := d.Apply([]command.Entry{e}, nil)
	if err == nil && results[0].Err != nil {
		if c, e := command.Unmarshal(e.Data); e == nil {
			r.Lost = append(r.Lost, fmt.Sprintf("change %d: %v %s: %v", was, c.Op, c.Path, results[0].Err))
		}
	}
	return err
}

// hint names the files of changes that are lost, as far as the history knows them.
func hint(c *conn, from, to uint64) (paths string) {
	_ = c.each("SELECT DISTINCT path FROM history WHERE idx BETWEEN ? AND ?", []driver.Value{int64(from), int64(to)}, func(v []driver.Value) error {
		paths += ", " + text(v[0])
		return nil
	})
	return strings.Replace(paths, ",", ":", 1)
}

func entryAt(c *conn, index uint64) (e command.Entry, err error) {
	err = ErrMissing
	each := c.each("SELECT idx, term, kind, data, sum FROM log WHERE idx = ?", []driver.Value{int64(index)}, func(v []driver.Value) error {
		e, err = readEntry(v)
		return nil
	})
	return e, errors.Join(each, err)
}

// salvage collects the entries of a damaged tree that are whole.
func salvage(c *conn, r *Recovery) (s command.Snapshot) {
	d := &Database{w: c}
	meta, _ := d.readMeta() // what of it can be read
	d.applied = applied{number(meta[metaApplied]), number(meta[metaAppliedTerm]), blob(meta[metaMembers])}
	rows, sums := map[uint64]tree.Entry{}, map[uint64]int64{}
	for _, order := range []string{"", " DESC"} { // a damaged page ends a scan, so it is done from both ends
		_ = c.each("SELECT inode, sum FROM sums ORDER BY inode"+order, nil, func(v []driver.Value) error {
			sums[number(v[0])] = int64(number(v[1]))
			return nil
		})
		_ = c.each("SELECT inode, parent, version, writer, mtime, type, name, data FROM tree ORDER BY inode"+order, nil, func(v []driver.Value) error {
			e := entryOf(v)
			rows[e.Inode] = e
			return nil
		})
	}
	state := tree.State{Index: max(d.applied.index, 1), Root: rows[tree.Root], Version: rows[tree.Root].Version}
	state.Root.Version = 0
	delete(rows, tree.Root)
	for inode, e := range rows {
		if e.Data == nil && !e.Dir {
			_ = c.each("SELECT source FROM content WHERE inode = ? AND inline = 0", []driver.Value{int64(inode)}, func(v []driver.Value) error {
				e.Data, _ = fetch(c, v[0].(int64))
				return nil
			})
		}
		if sum, known := sums[inode]; known && uint32(sum) != uint32(sumOfRow(e)) || !known && len(sums) > 0 {
			r.Lost = append(r.Lost, "file "+pathIn(rows, e))
			delete(rows, inode)
		} else {
			rows[inode] = e
		}
		delete(sums, inode)
	}
	for _, inode := range slices.Sorted(maps.Keys(sums)) {
		r.Lost = append(r.Lost, fmt.Sprintf("a file or directory, inode %d", inode))
	}
	state.Entries = attached(rows, &state)
	if len(state.Entries) == 0 {
		return s
	}
	return command.Snapshot{Index: state.Index, Term: max(d.applied.term, 1), Members: d.applied.members, Tree: state.Marshal()}
}

// pathIn returns the path of an entry, as far as it can be followed.
func pathIn(rows map[uint64]tree.Entry, e tree.Entry) string {
	path := e.Name
	for range 64 {
		parent, ok := rows[e.Parent]
		if !ok {
			break
		}
		path, e = filepath.Join(parent.Name, path), parent
	}
	return path
}

// attached returns the entries in the order of their inodes. Those whose directory is lost
// come into one that is called "recovered".
func attached(rows map[uint64]tree.Entry, s *tree.State) (list []tree.Entry) {
	found := tree.Entry{Inode: s.Version + 1, Version: s.Version + 1, Mtime: s.Root.Mtime, Dir: true, Name: "recovered"}
	type place struct {
		parent uint64
		name   string
	}
	taken := map[place]bool{}
	for _, inode := range slices.Backward(slices.Sorted(maps.Keys(rows))) { // the newest first
		e := rows[inode]
		parent, ok := rows[e.Parent]
		if lost := e.Parent != tree.Root && !(ok && parent.Dir); lost || taken[place{e.Parent, e.Name}] {
			e.Parent, e.Name = found.Inode, fmt.Sprintf("%d-%s", inode, e.Name)
			s.Version = found.Version
		}
		taken[place{e.Parent, e.Name}] = true
		list = append(list, e)
	}
	if s.Version == found.Version {
		list = append(list, found)
	}
	return list
}
