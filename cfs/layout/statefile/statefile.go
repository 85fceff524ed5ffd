// Package statefile writes and reads the files that a node keeps on its own disks, outside /etc/pve.
//
// After a crash or a power failure a file has its old or its new content, never a part of either.
// A JSON file carries the number of its format, so that an older release refuses a file that it
// would misread. Files of the cluster file system are written by package pvefs instead.
package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
)

// Why a file that exists cannot be loaded.
var (
	ErrDamaged = errors.New("the file is damaged")
	ErrNewer   = errors.New("the file was written by a newer release")
)

// Write replaces a file in a directory that exists, and returns when the file and its name are on
// the disk. The mode does not depend on the umask. Several processes may write one path.
func Write(path string, content []byte, mode os.FileMode) error {
	if err := replace(path, content, mode, (*os.File).Sync); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteUnsynced is Write without the wait for the disk. It is only for a file that describes running
// processes, and whose reader accepts any content after a power failure.
func WriteUnsynced(path string, content []byte, mode os.FileMode) error {
	return replace(path, content, mode, func(*os.File) error { return nil })
}

func replace(path string, content []byte, mode os.FileMode, sync func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".tmp")
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Chmod(mode), sync(f), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// Rename moves a file or directory that is on the disk already to its name, and returns when that is there too.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}

// SyncDir returns when the names in a directory are on the disk.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Save writes a struct as one line of JSON that only root can read, with format under the key
// "format". It creates missing directories, and does not replace a file of a newer format.
func Save(path string, format int, value any) error {
	object, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if object[0] != '{' {
		return fmt.Errorf("%s: a value of type %T has no place for a format number", path, value)
	}
	if old, err := os.ReadFile(path); err == nil {
		if err := checkFormat(path, old, format); err != nil {
			return err
		}
	} else if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	separator := ","
	if string(object) == "{}" {
		separator = ""
	}
	return Write(path, fmt.Appendf(nil, `{"format":%d%s%s`+"\n", format, separator, object[1:]), 0o600)
}

// makeDir creates a directory and its parents so that they survive a power failure.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := makeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return SyncDir(parent)
}

// Load reads a JSON file whose format is at most the given one; a file without a number has format 1.
// The error is fs.ErrNotExist, ErrNewer, ErrDamaged or that of the disk. A damaged file is also logged.
func Load(path string, format int, into any) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := checkFormat(path, content, format); err != nil {
		return err
	}
	if len(content) == 0 {
		return reportDamage(path, errors.New("it is empty"))
	}
	if err := json.Unmarshal(content, into); err != nil {
		return reportDamage(path, err)
	}
	reported.Delete(path)
	return nil
}

// LoadOrZero is Load for state that can be rebuilt: a missing or damaged file gives the zero value
// and no error. The next Save replaces a damaged file.
func LoadOrZero[T any](path string, format int) (value T, found bool, err error) {
	var zero T
	switch err := Load(path, format, &value); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrDamaged):
		return zero, false, nil
	case err != nil:
		return zero, false, err
	}
	return value, true, nil
}

func checkFormat(path string, content []byte, known int) error {
	var header struct{ Format int }
	if json.Unmarshal(content, &header) == nil && header.Format > known {
		return fmt.Errorf("%s: %w: it has format %d, and this release reads only up to %d", path, ErrNewer, header.Format, known)
	}
	return nil
}

// reported has the paths whose damage is logged already. Agents read some files every second.
var reported sync.Map

func reportDamage(path string, cause error) error {
	if _, isRepeat := reported.LoadOrStore(path, true); !isRepeat {
		slog.Warn("a local state file is damaged", "path", path, "err", cause)
	}
	return fmt.Errorf("%s: %w: %w", path, ErrDamaged, cause)
}
