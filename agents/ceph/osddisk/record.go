// Package osddisk creates, activates and erases the storage of this node's OSDs: logical volumes
// that ceph-volume prepares, or sparse files. It takes only blank disks.
//
// The package does what it is told about a UUID. Whether an OSD may be erased is decided elsewhere.
package osddisk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/kit/host"
)

// recordFormat is the version of Record that this release writes.
const recordFormat = 1

// A Record is this node's durable knowledge of one OSD. It is written before the UUID appears
// anywhere else, so a UUID without a record is never taken for an order to create an OSD.
type Record struct {
	Format  int    `json:"format"`
	UUID    string `json:"uuid"`
	Section string `json:"section"`
	Disk    string `json:"disk,omitempty"`
	Number  int    `json:"number"` // -1 until it is known
	// Creating is true until the OSD is complete. Until then it has never run and holds no data.
	Creating bool `json:"creating,omitempty"`
	// Taken lists the devices that were found blank during the creation.
	Taken []string `json:"taken,omitempty"`
}

// A Store holds the OSDs of this node.
type Store struct {
	*daemon.Machine
	Ceph     client.Commander
	DiskLock string // the file that is locked while a disk is checked and taken
}

func (s Store) recordPath(uuid string) string { return s.Lib("etcpve", "osd-"+uuid+".json") }
func (s Store) imagePath(uuid string) string  { return s.Lib("etcpve", "osd-"+uuid+".img") }

// Records returns the records of this node.
func (s Store) Records() (all []Record, err error) {
	paths, _ := filepath.Glob(s.recordPath("*")) // the pattern is valid
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		var r Record
		if err := json.Unmarshal(content, &r); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if r.Format > recordFormat {
			return nil, fmt.Errorf("%s has format %d, and this release knows only format %d", path, r.Format, recordFormat)
		}
		all = append(all, r)
	}
	return all, nil
}

// Remember saves a record.
func (s Store) Remember(r Record) error {
	r.Format = recordFormat
	content, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return errors.Join(s.MakeDir(s.Lib("etcpve")), host.SaveDurably(s.recordPath(r.UUID), append(content, '\n'), 0o600))
}
