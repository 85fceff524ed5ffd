package database

import (
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// Every content has a checksum of its own, because SQLite has none: a byte that
// changed on the disk must not become the configuration of a guest. Rows of the log
// and of overwritten contents carry theirs, those of the tree have it in the table
// "sums", for what a file or directory is, wherever its content is kept. Programs that
// know nothing of checksums leave them out or behind: then nothing is known, and nothing
// refused.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumOf returns the checksum of numbers and a content. SQLite keeps it in four bytes, and
// each more would have a save write more pages.
func sumOf(data []byte, numbers ...uint64) int64 {
	head := make([]byte, 0, 64)
	for _, n := range numbers {
		head = binary.LittleEndian.AppendUint64(head, n)
	}
	return int64(int32(crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, data)))
}

func sumOfEntry(e command.Entry) int64 { return sumOf(e.Data, e.Index, e.Term, uint64(e.Kind)) }

func sumOfRow(e tree.Entry) int64 {
	kind := uint64(typeFile)
	if e.Dir {
		kind = typeDir
	}
	name := sumOf([]byte(e.Name), e.Inode, e.Parent, e.Version, uint64(e.Writer), uint64(e.Mtime), kind)
	return sumOf(e.Data, uint64(uint32(name))|1<<32) // no index of the log is as great
}

// proof is the checksum of where the tree's rows stand. It names the index, too, so that
// it is plain whether another program has written them since.
func (a applied) proof(version uint64) int64 {
	sum := sumOf(a.members, a.index, a.term, version)
	return int64(a.index&0x7fffffff)<<32 | sum&0xffffffff
}

// isProved reports whether the checksums are those of the rows that are there.
func (a applied) isProved(version uint64, proof driver.Value) (bool, error) {
	stored, ok := proof.(int64)
	want := a.proof(version)
	switch {
	case !ok || stored>>32 != want>>32:
		return false, nil
	case stored != want:
		return false, damaged("the tree's state at index %d", a.index)
	}
	return true, nil
}

// prove compares what was loaded with its checksums.
func (d *Database) prove(s tree.State) error {
	sums := make(map[uint64]int64, len(s.Entries))
	if err := d.w.each("SELECT inode, sum FROM sums", nil, func(v []driver.Value) error {
		sums[number(v[0])] = int64(number(v[1]))
		return nil
	}); err != nil {
		return err
	}
	for _, e := range s.Entries {
		if uint32(sums[e.Inode]) != uint32(sumOfRow(e)) {
			return damaged("the content of inode %d, %q", e.Inode, e.Name)
		}
		delete(sums, e.Inode)
	}
	for inode := range sums {
		return damaged("inode %d is missing", inode)
	}
	return nil
}

// sumUp makes the checksums anew from what is in memory.
func (d *Database) sumUp() error {
	version := d.tree.Version()
	return d.w.transaction(func() error {
		if err := d.w.exec("DELETE FROM sums"); err != nil {
			return err
		}
		for _, e := range d.tree.State().Entries {
			if err := d.writeSum(e); err != nil {
				return err
			}
		}
		return errors.Join(d.setMeta(metaVersion, version), d.setMeta(metaProof, d.applied.proof(version)))
	})
}

func (d *Database) writeSum(e tree.Entry) error {
	return d.w.exec("INSERT OR REPLACE INTO sums (inode, sum) VALUES (?, ?)", int64(e.Inode), sumOfRow(e))
}

// readEntry reads the columns idx, term, kind, data and sum of the log.
func readEntry(v []driver.Value) (command.Entry, error) {
	e := command.Entry{Index: number(v[0]), Term: number(v[1]), Kind: command.EntryKind(number(v[2])), Data: blob(v[3])}
	if sum, ok := v[4].(int64); ok && uint32(sum) != uint32(sumOfEntry(e)) {
		return e, damaged("entry %d of the log", e.Index)
	}
	return e, nil
}

func sumOfBase(b base) int64 { return sumOf(b.data, uint64(b.id), b.index) }

// readBase reads all columns of the table base. One that was only read, by a program that
// recovers it, may lack the last.
func readBase(v []driver.Value) ([]byte, error) {
	b := base{v[0].(int64), number(v[1]), blob(v[2])}
	if len(v) > 3 {
		if sum, ok := v[3].(int64); ok && uint32(sum) != uint32(sumOfBase(b)) {
			return nil, damaged("the overwritten content %d", b.id)
		}
	}
	return b.data, nil
}

// damaged is the error for what is not as it was written.
func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}
