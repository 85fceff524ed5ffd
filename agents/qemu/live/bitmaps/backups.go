package bitmaps

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/statefile"
)

// A BackupStore knows what has changed in a node's image files since their last backups, while no
// QEMU has them open. The zero BackupStore knows nothing.
//
// A record says how the files with one stamp differ from the indexes with some checksums. That stays
// true whatever happens to the VM or its backups, so nobody who changes those has to know of it.
type BackupStore struct {
	Dir     string
	RunDir  string // of the node's VMs
	Catalog storage.Catalog
}

// backupFormat is the number of the format of the files in a BackupStore.
const backupFormat = 1

// A Record has the bitmaps of a volume's backups.
type Record struct {
	Stamp Stamp    `json:"stamp"`
	Clean []string `json:"clean,omitempty"` // the names of those that are empty
	Size  int64    `json:"size,omitempty"`  // bytes of the disk, if there is such a one
	Dirty Marks    `json:"dirty,omitzero"`
}

func (s BackupStore) file(volume string) string { return filepath.Join(s.Dir, url.QueryEscape(volume)) }

// Load returns the record of a volume that has a stamp now. Without a valid one, it has no bitmaps.
func (s BackupStore) Load(volume string, now Stamp) (r Record) {
	if now == "" || !s.isUsable() || statefile.Load(s.file(volume), backupFormat, &r) != nil || r.Stamp != now {
		return Record{Stamp: now}
	}
	return r
}

// StampClosed returns the stamp of a volume that no program writes to, or "". To stand for the
// content of a backup, it has to be taken before the volume is opened for that.
func (s BackupStore) StampClosed(ctx context.Context, volume string, b storage.Blockdev) Stamp {
	if !s.isUsable() {
		return ""
	}
	return filesOf(ctx, s.Catalog, volume, b).closedStamp(ctx)
}

// HasStamp reports whether a volume still has a stamp. A QEMU may have opened it.
func (s BackupStore) HasStamp(ctx context.Context, volume string, stamp Stamp) bool {
	return stamp != "" && s.filesOf(ctx, volume).stamp(ctx) == stamp
}

func (s BackupStore) filesOf(ctx context.Context, volume string) imageFiles {
	b, err := s.Catalog.Blockdev(volume, "")
	if err != nil {
		return nil
	}
	return filesOf(ctx, s.Catalog, volume, b)
}

// NoteBackup records that a volume with a stamp has the content of the index with a checksum.
func (s BackupStore) NoteBackup(volume string, stamp Stamp, size int64, checksum string) error {
	if stamp == "" {
		return nil
	}
	r := s.Load(volume, stamp)
	old := Superseded(slices.Concat(r.Clean, r.Dirty.Names), checksum)
	isOld := func(name string) bool { return slices.Contains(old, name) }
	r.Clean, r.Size = append(slices.DeleteFunc(r.Clean, isOld), BackupName(checksum)), size
	if r.Dirty.Names = slices.DeleteFunc(r.Dirty.Names, isOld); len(r.Dirty.Names) == 0 {
		r.Dirty = Marks{}
	}
	return statefile.Save(s.file(volume), backupFormat, r)
}

// trackedFile exists while the QEMU of a VM may have bitmaps that can be kept. Other VMs end without being asked.
func (s BackupStore) trackedFile(vmid uint32) string {
	return cmdline.RunFile(s.RunDir, vmid, "tracked")
}

func (s BackupStore) isTracked(vmid uint32) bool {
	_, err := os.Stat(s.trackedFile(vmid))
	return s.Dir != "" && err == nil
}

// Track has the bitmaps of a running VM saved when its QEMU ends, if a volume of it can have a stamp.
func (s BackupStore) Track(ctx context.Context, vmid uint32, volume string) error {
	if s.Dir == "" || s.isTracked(vmid) || s.filesOf(ctx, volume) == nil {
		return nil
	}
	return os.WriteFile(s.trackedFile(vmid), nil, 0o600)
}

// carrier returns the carrier for a VM's QEMU. A backup closes a node that it leaves behind, by its prefix.
func (s BackupStore) carrier(talk Talk, vmid uint32) Carrier {
	return Carrier{Talk: talk, File: s.trackedFile(vmid) + ".qcow2", Node: "backup-bitmaps"}
}

// plainDrives is Drives without those that show their volume in another format than it has.
func (s BackupStore) plainDrives(c cmdline.Config) map[string]string {
	drives := Drives(c)
	for _, v := range c.Volumes() {
		if shown := v.Options["format"]; shown != "" {
			if format, err := s.Catalog.Format(v.Volume); err != nil || format != shown {
				delete(drives, v.Volume)
			}
		}
	}
	return drives
}

// A closingVolume is one whose QEMU is about to end.
type closingVolume struct {
	volume string
	files  imageFiles
	record Record
}

// take returns the bitmaps of a paused VM. Each stamp is older than its bitmaps, and is taken while QEMU
// locks the image. So a write that the bitmaps lack changes the stamp, even right after QEMU's exit.
func (s BackupStore) take(ctx context.Context, talk Talk, vmid uint32, c cmdline.Config) (all []closingVolume) {
	started, err := os.Stat(cmdline.RunFile(s.RunDir, vmid, "pid")) // QEMU writes it before it opens its disks
	if err != nil || !s.isTracked(vmid) || !s.isUsable() {
		return nil
	}
	carrier := s.carrier(talk, vmid)
	listed, _ := carrier.List(ctx) // then there are none
	for volume, key := range s.plainDrives(c) {
		at := slices.IndexFunc(listed, func(m Marks) bool { return m.Node == cmdline.NodeName(key) })
		if at < 0 {
			continue
		}
		files := s.filesOf(ctx, volume)
		r := Record{Stamp: files.stamp(ctx), Dirty: listed[at]}
		if r.Stamp != "" && files.areOpenSince(started.ModTime()) && carrier.Save(ctx, &r.Dirty) == nil {
			all = append(all, closingVolume{volume, files, r})
		}
	}
	return all
}

// seal stores what take has returned, after QEMU has exited.
func (s BackupStore) seal(ctx context.Context, all []closingVolume) {
	for _, v := range all {
		if v.files.closedStamp(ctx) == v.record.Stamp {
			_ = statefile.Save(s.file(v.volume), backupFormat, v.record) // without it, the next backup reads all
		}
	}
}

// restore moves the valid bitmaps of a VM's volumes into its QEMU, whose guest has not run yet.
// QEMU has locked the images by now, so no write can come between the check and the bitmaps.
func (s BackupStore) restore(ctx context.Context, talk Talk, vmid uint32, c cmdline.Config) (failures error) {
	if s.Dir == "" {
		return nil
	}
	for volume, key := range s.plainDrives(c) {
		if _, err := os.Stat(s.file(volume)); err != nil {
			continue
		}
		r := s.Load(volume, s.filesOf(ctx, volume).stamp(ctx))
		err := os.Remove(s.file(volume))
		if err == nil && len(r.Clean)+len(r.Dirty.Names) > 0 {
			err = s.restoreRecord(ctx, talk, vmid, cmdline.NodeName(key), r)
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", key, err))
		}
	}
	return failures
}

func (s BackupStore) restoreRecord(ctx context.Context, talk Talk, vmid uint32, node string, r Record) error {
	err := os.WriteFile(s.trackedFile(vmid), nil, 0o600)
	for _, name := range r.Clean {
		err = errors.Join(err, talk(ctx, "block-dirty-bitmap-add", map[string]any{"node": node, "name": name, "granularity": BackupGranularity}, nil))
	}
	if len(r.Dirty.Names) > 0 {
		r.Dirty.Node = node // the volume may have another key now
		err = errors.Join(err, s.carrier(talk, vmid).Restore(ctx, r.Dirty))
	}
	return err
}
