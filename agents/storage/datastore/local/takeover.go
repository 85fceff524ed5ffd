package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/agents/kit/reserve"
)

// Proxmox Backup Server takes over a directory only if it has exactly these modes, and all
// chunk directories.
const (
	storeMode = 0o755
	lockFile  = ".lock"
	lockMode  = 0o644
	chunkDirs = 1 << 16
)

func chunkDir(dir string, n int) string { return filepath.Join(dir, chunks, fmt.Sprintf("%04x", n)) }

// Complete adds what Proxmox Backup Server requires of a datastore that it takes over. Backups
// need none of it. If ctx ends first, the next call or garbage collection makes the remaining
// chunk directories.
func Complete(ctx context.Context, dir string) error {
	if err := setServerModes(dir); err != nil {
		return err
	}
	if hasLastChunkDirs(dir) {
		return nil
	}
	found, err := os.ReadDir(filepath.Join(dir, chunks))
	if err != nil {
		return err
	}
	there := make(map[string]bool, len(found))
	for _, e := range found {
		there[e.Name()] = true
	}
	for n := 0; n < chunkDirs && ctx.Err() == nil; n++ {
		if path := chunkDir(dir, n); !there[filepath.Base(path)] {
			if err := makeSpareDir(path); err != nil {
				return err
			}
		}
	}
	return nil
}

// makeSpareDir makes a chunk directory that no backup needs yet, unless the file system is down to its
// reserve. On ext4, all of them take 256 MiB.
func makeSpareDir(path string) error {
	if err := reserve.Check(filepath.Dir(path), block); err != nil {
		return err
	}
	return makeDir(path)
}

// hasLastChunkDirs reports whether the directories that are made last exist. A backup makes
// single ones, so a few are looked at.
func hasLastChunkDirs(dir string) bool {
	for n := chunkDirs - 8; n < chunkDirs; n++ {
		if _, err := os.Stat(chunkDir(dir, n)); err != nil {
			return false
		}
	}
	return true
}

// setServerModes sets the modes of the directory and its lock file. It leaves them alone if the
// lock file has any mode but that of other files: they are then right, or the operator's choice.
func setServerModes(dir string) error {
	path := filepath.Join(dir, lockFile)
	info, err := os.Stat(path)
	if err == nil && info.Mode().Perm() != fileMode {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, lockMode)
	if err != nil {
		return err
	}
	return errors.Join(give(path), os.Chmod(dir, storeMode), f.Chmod(lockMode), f.Close())
}
