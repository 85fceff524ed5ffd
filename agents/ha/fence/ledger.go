package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/host"
)

// A Ledger is a directory in which a process notes when something last happened, so that its
// successor can continue after a crash. Entries hold until the next boot, and do not depend on the
// time of day. Each is a symbolic link, which is replaced at once and needs no free disk block.
type Ledger string

// Note records that name happened at a time, together with a number.
func (l Ledger) Note(name string, at time.Time, number uint64) error {
	boot, e1 := host.Proc.BootID()
	uptime, e2 := host.Proc.Uptime()
	if err := errors.Join(e1, e2, os.MkdirAll(string(l), 0o700)); err != nil {
		return err
	}
	next := filepath.Join(string(l), "."+name)
	_ = os.Remove(next) // a killed process may have left it
	if err := os.Symlink(fmt.Sprint(boot, " ", int64(uptime-time.Since(at)), " ", number), next); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(string(l), name))
}

// Recall returns the last note of name since the boot.
func (l Ledger) Recall(name string) (at time.Time, number uint64, found bool) {
	text, e1 := os.Readlink(filepath.Join(string(l), name))
	boot, e2 := host.Proc.BootID()
	now := time.Now()
	uptime, e3 := host.Proc.Uptime()
	var notedBoot string
	var notedUptime time.Duration
	_, e4 := fmt.Sscan(text, &notedBoot, &notedUptime, &number)
	if errors.Join(e1, e2, e3, e4) != nil || notedBoot != boot {
		return time.Time{}, 0, false
	}
	return now.Add(notedUptime - uptime), number, true
}

// Forget removes the note of name.
func (l Ledger) Forget(name string) error {
	if err := os.Remove(filepath.Join(string(l), name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
