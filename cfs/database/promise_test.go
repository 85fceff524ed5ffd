package database

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/command"
)

// put replaces the files of a database by others; "" stands for none.
func put(t *testing.T, path string, files map[string][]byte) {
	t.Helper()
	for suffix, data := range files {
		os.Remove(path + suffix)
		if data != nil {
			if err := os.WriteFile(path+suffix, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func files(t *testing.T, path string) map[string][]byte {
	t.Helper()
	all := map[string][]byte{"-shm": nil}
	for _, suffix := range []string{"", "-wal"} {
		data, err := os.ReadFile(path + suffix)
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		all[suffix] = data
	}
	return all
}

func TestAnOlderCopyIsNoticed(t *testing.T) {
	b := newBench(t, Options{Mark: filepath.Join(t.TempDir(), "durable")})
	expect := func(when, reason string, last uint64) {
		t.Helper()
		f := b.d.Forgot()
		if !strings.Contains(f.Reason, reason) || (reason == "") != (f.Reason == "") || f.Promise.Last != last {
			t.Errorf("%s: %+v, want %q and %d", when, f, reason, last)
		}
	}
	b.save("a", "one")
	expect("new", "", 0)
	b.reopen()
	expect("after a kill", "", 0)
	b.check(b.d.Close())
	old := files(t, b.path)
	b.open()
	expect("after a clean end", "", 0)
	last := b.save("a", "two")
	b.check(b.d.Abandon())
	newest := files(t, b.path)

	put(t, b.path, old)
	b.open()
	expect("older copy", "had been written up to", last)
	b.save("b", "more")
	b.reopen()
	expect("older copy, second start", "has not caught up", last)
	b.check(b.d.CaughtUp())
	b.reopen()
	expect("caught up", "", 0)

	b.check(b.d.Abandon())
	put(t, b.path, newest)
	b.open()
	expect("what was there before", "", 0) // it has as much
	last = b.save("a", "three")
	killed := files(t, b.path)
	b.check(b.d.Abandon())
	killed["-wal"] = nil
	put(t, b.path, killed)
	b.open()
	expect("without its write-ahead log", "had been written up to", last)
	b.check(b.d.Abandon())

	b.opt.Mark = filepath.Join(t.TempDir(), "durable")
	b.open()
	expect("at another place", "copied from another node", 0)
	b.check(b.d.Abandon())
	put(t, b.path, map[string][]byte{"": nil, "-wal": nil, "-shm": nil})
	b.open()
	expect("gone", "ends at index 0", last-1)
}

func TestAVoteIsNotForgotten(t *testing.T) {
	b := newBench(t, Options{Mark: filepath.Join(t.TempDir(), "durable")})
	b.save("a", "one")
	b.check(b.d.Close())
	old := files(t, b.path)
	b.open()
	b.check(b.d.Append(command.HardState{Term: 9, Vote: 3}, nil))
	b.check(b.d.Abandon())
	put(t, b.path, old)
	b.open()
	if f := b.d.Forgot(); f.Promise.Term != 9 || f.Promise.Vote != 3 || !strings.Contains(f.Reason, "term 9") {
		t.Errorf("%+v", f)
	}
}
