package database

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// onSmallDisk returns a database on a disk of its own.
func onSmallDisk(t *testing.T, size string) *bench {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Skip("cannot mount a tmpfs: ", err)
	}
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	b := &bench{t: t, path: filepath.Join(dir, "config.db"), now: time.Now()}
	b.opt.Mark = filepath.Join(dir, "durable")
	b.open()
	t.Cleanup(func() { b.d.Abandon() })
	b.check(b.d.Bootstrap(nil))
	return b
}

// TestTheHistoryDoesNotFillItsDisk saves more than the disk holds, and less than the budget.
func TestTheHistoryDoesNotFillItsDisk(t *testing.T) {
	b := onSmallDisk(t, "80m")
	content := make([]byte, 500_000)
	var kept []uint64
	for range 200 {
		rand.Read(content)
		b.check(b.d.Room())
		kept = append(kept, b.save("f", string(content)))
		b.check(errors.Join(b.d.Flush(t.Context()), b.d.trimIfDue(), b.d.checkpointIfDue()))
	}
	if free, err := b.d.free(); err != nil || free < sizeOf(b.path) {
		t.Errorf("%d bytes are free beside a file of %d: no room for a copy (%v)", free, sizeOf(b.path), err)
	}
	if got := b.content("f", kept[len(kept)-15]); len(got) != len(content) {
		t.Errorf("a recent version has %d bytes", len(got))
	}
}

// TestAFullDiskIsNoEnd fills the disk below a database that has something to write, and
// makes room again.
func TestAFullDiskIsNoEnd(t *testing.T) {
	b := onSmallDisk(t, "40m")
	b.check(b.d.Room())
	for i := range 200 {
		b.save(string(rune('a'+i%20)), string(make([]byte, 4000)))
	}
	b.save("last", "before")
	filler := filepath.Join(filepath.Dir(b.path), "filler")
	if err := os.WriteFile(filler, make([]byte, 64<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	before := b.d.Recovered()
	c := command.Command{Op: command.Write, Path: "more", Data: []byte("text"), Node: "n1"}
	entry := []command.Entry{{Index: before.Last + 1, Term: 2, Data: c.Marshal()}}
	for what, err := range map[string]error{"room": b.d.Room(), "append": b.d.Append(command.HardState{Term: 2, Vote: 1}, entry), "flush": b.d.Flush(t.Context())} {
		if !errors.Is(err, tree.ErrNoSpace) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if after := b.d.Recovered(); b.d.Err() != nil || after.Last != before.Last {
		t.Errorf("%v; the log ends at %d, and did at %d", b.d.Err(), after.Last, before.Last)
	}
	b.check(os.Remove(filler))
	b.check(b.d.Room())
	b.save("more", "after")
	b.check(b.d.Flush(t.Context()))
	b.reopen()
	if got := contents(b.tree); got["last"] != "before" || got["more"] != "after" || len(got) != 22 {
		t.Errorf("%d files, %q, %q", len(got), got["last"], got["more"])
	}
}
