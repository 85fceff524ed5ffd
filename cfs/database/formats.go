package database

import (
	"database/sql/driver"

	"etcpve/cfs/command"
)

// HasBatches reports whether a node that replays the log would meet a batch.
func (d *Database) HasBatches() (has bool, err error) {
	const query = "SELECT 1 FROM log WHERE idx > (SELECT coalesce(max(value), 0) FROM meta WHERE key = ?) AND kind = ? AND substr(data, 1, 1) = ? LIMIT 1"
	err = d.written(query, []driver.Value{metaBase, int64(command.Change), []byte{command.BatchFormat}}, func([]driver.Value) error {
		has = true
		return nil
	})
	return has, err
}
