package bitmaps

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/cfs/layout/statefile"
)

// After a power cut a file can have new data and its old times, because fdatasync(2) does not write
// those. So a store outlasts a boot only if that has ended with a shutdown.

// A bootRecord names the boot for which a BackupStore is valid.
type bootRecord struct {
	BootID     string `json:"boot-id"`
	IsShutDown bool   `json:"shut-down,omitempty"`
}

// maxUnused is the age from which a boot deletes the record of a volume, which is probably gone.
const maxUnused = 90 * 24 * time.Hour

func (s BackupStore) bootFile() string { return filepath.Join(s.Dir, "boot.json") }

// boots returns the boot of the store, which is empty if it is unknown, and the ID of the present one.
func (s BackupStore) boots() (last bootRecord, now string, err error) {
	last, _, e1 := statefile.LoadOrZero[bootRecord](s.bootFile(), backupFormat)
	now, e2 := host.Proc.BootID()
	return last, now, errors.Join(e1, e2)
}

// isUsable reports whether NoteBoot has accepted the store in this boot.
func (s BackupStore) isUsable() bool {
	if s.Dir == "" {
		return false
	}
	last, now, err := s.boots()
	return err == nil && last.BootID == now
}

// NoteBoot makes the store usable in this boot of the node, and empties it if the last one has ended without a shutdown.
func (s BackupStore) NoteBoot() error {
	if s.Dir == "" {
		return nil
	}
	last, now, err := s.boots()
	if err != nil {
		return err
	}
	if last.BootID == now {
		return nil
	}
	files, err := os.ReadDir(s.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, f := range files {
		if info, err := f.Info(); err == nil && last.IsShutDown && time.Since(info.ModTime()) < maxUnused {
			continue
		}
		if err := os.Remove(filepath.Join(s.Dir, f.Name())); err != nil {
			return err
		}
	}
	return statefile.Save(s.bootFile(), backupFormat, bootRecord{BootID: now})
}

// NoteShutdown records whether the node has stopped its guests and is about to go down in order.
func (s BackupStore) NoteShutdown(isShutDown bool) error {
	last, now, err := s.boots()
	if err != nil || last != (bootRecord{now, !isShutDown}) { // a store that is not usable stays so
		return nil
	}
	return statefile.Save(s.bootFile(), backupFormat, bootRecord{now, isShutDown})
}
