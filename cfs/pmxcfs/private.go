package main

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
)

// forOthers are the rights of everybody but the owner.
const forOthers = 0o077

// keepPrivate lets nobody but root read what this process makes, from its first byte,
// and what is there already: the database holds the cluster's keys and passwords. A
// folder that is not the daemon's own is left as it is, apart from its files there.
func keepPrivate(database string, log *slog.Logger) error {
	syscall.Umask(forOthers)
	dir := filepath.Dir(database)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	places := []string{dir}
	if database != defaultDatabase {
		places = []string{filepath.Join(dir, "backup"), filepath.Join(dir, "cluster")}
		for _, suffix := range []string{"", "-wal", "-shm", "-journal", ".lock"} {
			places = append(places, database+suffix)
		}
	}
	for _, place := range places {
		if err := conceal(place); err != nil {
			log.Warn("other users may be able to read secrets", "path", place, "err", err)
		}
	}
	return nil
}

// conceal takes the rights of others from a file, or a directory and all that is in it.
func conceal(place string) error {
	return filepath.WalkDir(place, func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // there is none, or it went a moment ago
		}
		if err != nil || !e.IsDir() && !e.Type().IsRegular() {
			return err
		}
		info, err := e.Info()
		if err != nil || info.Mode().Perm()&forOthers == 0 {
			return err
		}
		return os.Chmod(path, info.Mode().Perm()&^forOthers)
	})
}
