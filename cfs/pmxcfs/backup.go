package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Daily copies of the tree, in the form and under the names that the field's tools know.
const (
	backUpEvery = 24 * time.Hour
	keptBackups = 10
	backupNames = "config-*.sql.gz"
)

// backUpDaily keeps a copy of the tree for each day on which it changed, until ctx ends.
func (d *daemon) backUpDaily(ctx context.Context) {
	dir := filepath.Join(filepath.Dir(d.o.database), "backup")
	for version := uint64(0); ; {
		wait := backUpEvery - time.Since(lastBackup(dir))
		if wait <= 0 && d.tree.Version() != version && len(d.tree.State().Entries) > 0 {
			if err := d.backUp(dir, time.Now()); err != nil {
				d.log.Warn("cannot back up the cluster file system", "path", dir, "err", err)
				wait = time.Hour
			} else {
				version, wait = d.tree.Version(), backUpEvery
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(wait, time.Minute)):
		}
	}
}

// lastBackup returns when the newest copy was made.
func lastBackup(dir string) (newest time.Time) {
	list, _ := filepath.Glob(filepath.Join(dir, backupNames)) // the pattern is one
	for _, name := range list {
		if info, err := os.Stat(name); err == nil && info.ModTime().After(newest) && info.ModTime().Before(time.Now()) {
			newest = info.ModTime()
		}
	}
	return newest
}

func (d *daemon) backUp(dir string, now time.Time) error {
	if err := d.db.Room(); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := d.db.BackUpTree(filepath.Join(dir, fmt.Sprintf("config-%d.sql.gz", now.Unix()))); err != nil {
		return err
	}
	list, err := filepath.Glob(filepath.Join(dir, backupNames))
	if err != nil {
		return err
	}
	slices.Sort(list) // the names have the time, in as many digits
	for _, old := range list[:max(0, len(list)-keptBackups)] {
		if err := os.Remove(old); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
