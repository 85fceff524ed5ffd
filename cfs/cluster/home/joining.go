package home

import (
	"errors"
	"io/fs"
	"os"

	"etcpve/cfs/layout/statefile"
)

const (
	homeJoining   = "joining.json"
	joiningFormat = 1
)

// Joining is the record of a join with guests, from the first request until the node has them again.
type Joining struct {
	Key   string `json:"key"`             // private, in PEM form; by it the cluster recognizes a repeated request
	Index uint64 `json:"index,omitempty"` // of the log entry from which on the cluster's tree has the guests
}

// Joining returns the zero value if no join with guests is under way.
func (h Home) Joining() (j Joining, err error) {
	err = statefile.Load(h.path(homeJoining), joiningFormat, &j)
	if errors.Is(err, fs.ErrNotExist) {
		return j, nil
	}
	return j, err
}

// SaveJoining returns when the record is on the disk.
func (h Home) SaveJoining(j Joining) error {
	if err := os.MkdirAll(string(h), 0o700); err != nil {
		return err
	}
	return statefile.Save(h.path(homeJoining), joiningFormat, j)
}

// EndJoining removes the record.
func (h Home) EndJoining() error {
	if err := os.Remove(h.path(homeJoining)); err != nil {
		return err
	}
	return statefile.SyncDir(string(h))
}
