package database

import (
	"database/sql/driver"
	"slices"

	"etcpve/cfs/layout"
)

// Agents rewrite their state all the time: HA alone can fill the history's budget in days. So before
// the oldest history is deleted as a whole, it is thinned: commits that change no configuration go.
// Raft's log then begins after the thinned part, whose remaining rows serve only the history.

// thin deletes the oldest commits without configuration if the log exceeds its budget. It frees an
// eighth of the budget more than it must, so that it runs seldom, and leaves the newest quarter whole.
// The caller holds flushing.
func (d *Database) thin() error {
	d.writing.Lock()
	from, over := d.logged.base, d.logged.bytes-d.opt.HistoryBytes
	d.writing.Unlock()
	if d.opt.IsConfiguration == nil || over <= 0 {
		return nil
	}
	cut, err := d.thinningEnd(from, over+d.opt.HistoryBytes/8)
	if err != nil || cut <= from {
		return err
	}
	needed, err := d.neededSources(from, cut)
	if err != nil {
		return err
	}
	for from < cut {
		rows, err := d.logRows(from, cut)
		if err != nil || len(rows) == 0 {
			return err
		}
		if err := d.step(func() error { return d.deleteStateRows(rows, needed) }); err != nil {
			return err
		}
		from = rows[len(rows)-1].index
	}
	d.opt.Log.Info("history thinned", "index", cut)
	return nil
}

// A logRow is a row of the log without its data, and with the edits of its commit.
type logRow struct {
	stretch
	edits  []Edit
	isKept bool // it changes configuration, or the journal does not tell
}

// logRows returns the next rows after an index and up to another, as many as one step can delete.
func (d *Database) logRows(after, upTo uint64) (rows []logRow, err error) {
	d.reading.Lock()
	bytes := int64(0)
	const query = "SELECT idx, term, coalesce(length(data), 0) FROM log WHERE idx > ? AND idx <= ? ORDER BY idx LIMIT ?"
	err = d.r.each(query, []driver.Value{int64(after), int64(upTo), int64(trimStep)}, func(v []driver.Value) error {
		if bytes < trimStepBytes {
			rows = append(rows, logRow{stretch: stretch{number(v[0]), number(v[1]), int64(number(v[2]))}})
			bytes += int64(number(v[2]))
		}
		return nil
	})
	d.reading.Unlock()
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	edits, err := d.selectEdits("idx > ? AND idx <= ?", int64(after), int64(rows[len(rows)-1].index))
	byIndex := map[uint64][]Edit{}
	for _, e := range edits {
		byIndex[e.Index] = append(byIndex[e.Index], e)
	}
	for i := range rows {
		r := &rows[i]
		r.edits = byIndex[r.index]
		r.isKept = r.index <= d.reach.index || slices.ContainsFunc(r.edits, d.isConfiguration)
	}
	return rows, err
}

// isConfiguration also counts directories, apart from locks: an earlier tree needs them.
func (d *Database) isConfiguration(e Edit) bool {
	return !layout.IsBelowLocks(e.Path) && (e.Dir || d.opt.IsConfiguration(e.Path))
}

// thinningEnd returns the index up to which the log must be thinned to free some bytes.
func (d *Database) thinningEnd(from uint64, wanted int64) (cut uint64, err error) {
	d.reading.Lock()
	applied, err := d.r.value("SELECT value FROM meta WHERE key = ?", metaApplied)
	var whole int64
	if err == nil {
		whole, err = d.r.value("SELECT coalesce(sum(length(data)), 0) FROM log WHERE idx > ?", int64(from))
	}
	d.reading.Unlock()
	for cut = from; err == nil; {
		var rows []logRow
		if rows, err = d.logRows(cut, uint64(applied)); len(rows) == 0 {
			break
		}
		for _, r := range rows {
			if whole -= r.bytes; wanted <= 0 || whole < d.opt.HistoryBytes/4 {
				return cut, err
			}
			if cut = r.index; !r.isKept {
				wanted -= r.bytes
			}
		}
	}
	return cut, err
}

// neededSources returns the rows that hold the present content of a file, or the content before an edit that stays.
func (d *Database) neededSources(from, cut uint64) (map[int64]bool, error) {
	needed := map[int64]bool{}
	add := func(edits []Edit) {
		for _, e := range edits {
			needed[e.source] = true
		}
	}
	d.mu.Lock()
	for _, source := range d.content {
		needed[source] = true
	}
	add(d.pendingEdits())
	d.mu.Unlock()
	later, err := d.selectEdits("idx > ?1 AND source BETWEEN 1 AND ?1", int64(cut))
	for add(later); err == nil && from < cut; {
		var rows []logRow
		if rows, err = d.logRows(from, cut); len(rows) == 0 {
			break
		}
		for _, r := range rows {
			if from = r.index; r.isKept {
				add(r.edits)
			}
		}
	}
	return needed, err
}

// deleteStateRows deletes the commits without configuration among some rows, and lets Raft's log begin after all of them.
func (d *Database) deleteStateRows(rows []logRow, needed map[int64]bool) error {
	for _, r := range rows {
		if r.isKept {
			continue
		}
		index := int64(r.index)
		if err := d.w.exec("DELETE FROM journal WHERE idx = ?", index); err != nil {
			return err
		}
		if needed[index] {
			continue
		}
		for _, e := range r.edits {
			if err := d.w.exec("DELETE FROM history WHERE path = ? AND idx = ?", e.Path, index); err != nil {
				return err
			}
		}
		if err := d.w.exec("DELETE FROM log WHERE idx = ?", index); err != nil {
			return err
		}
		d.logged.bytes -= r.bytes
	}
	last := rows[len(rows)-1]
	d.logged.base, d.logged.baseTerm = last.index, last.term
	if err := d.setBase(last.index, last.term); err != nil {
		return err
	}
	return d.setMeta(metaLogBytes, uint64(d.logged.bytes))
}
