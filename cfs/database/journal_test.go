package database

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// paths returns the content of each file of a tree, and "dir" for each directory.
func (b *bench) paths(s tree.State) map[string]string {
	t, all := tree.New(), map[string]string{}
	_, err := t.Restore(s)
	b.check(err)
	for _, e := range s.Entries {
		path, _ := t.Path(e.Inode)
		if all[path] = string(e.Data); e.Dir {
			all[path] = "dir"
		}
	}
	return all
}

func (b *bench) treeAt(index uint64) map[string]string {
	b.t.Helper()
	now, first, err := b.d.Since(index)
	b.check(err)
	all := b.paths(now)
	for path, e := range first {
		switch {
		case !e.Existed():
			delete(all, path)
		case e.Dir:
			all[path] = "dir"
		default:
			data, err := b.d.EditContent(b.t.Context(), e.Index, e.Seq, false)
			b.check(err)
			all[path] = string(data)
		}
	}
	return all
}

func (b *bench) changeAtRandom(random *rand.Rand) uint64 {
	// Some files change rarely, so that their last save is trimmed before the next one.
	name := func() string { return fmt.Sprint("f", int(random.ExpFloat64()*4)) }
	c := command.Command{Op: command.Write, Path: name(), Data: fmt.Append(nil, random.Uint64())[:random.IntN(8)]}
	_, exists := b.tree.Lookup(c.Path)
	_, hasDir := b.tree.Lookup("d")
	switch n := random.IntN(10); {
	case n == 0 && hasDir:
		c = command.Command{Op: command.Rmdir, Path: "d"}
	case n == 0:
		c = command.Command{Op: command.Mkdir, Path: "d"}
	case n == 1 && exists:
		c = command.Command{Op: command.Remove, Path: c.Path}
	case n <= 3 && exists:
		c = command.Command{Op: command.Rename, Path: c.Path, To: name()}
	}
	return b.run(c)
}

func TestEveryTreeInReachIsWholeThroughTrimsAndCrashes(t *testing.T) {
	b := newBench(t, Options{HistoryAge: 40 * time.Hour})
	random := rand.New(rand.NewPCG(1, 2))
	trees, times := map[uint64]map[string]string{}, map[uint64]int64{}
	for step := 1; step <= 120; step++ {
		b.now = b.now.Add(time.Hour)
		index := b.changeAtRandom(random)
		trees[index], times[index] = b.paths(b.tree.State()), b.now.Unix()
		switch {
		case step%20 == 0:
			b.check(b.d.trim())
		case step%33 == 0:
			b.reopen()
		case step%25 != 0:
			continue
		}
		span, err := b.d.Span()
		b.check(err)
		if span.Last-span.First < uint64(min(step, 40)) {
			t.Fatalf("step %d: the journal reaches from %d to %d only", step, span.First, span.Last)
		}
		for index, want := range trees {
			at, err := b.d.IndexAt(times[index])
			if index < span.First {
				if _, _, since := b.d.Since(index); !errors.Is(since, ErrOutOfReach) || !errors.Is(err, ErrOutOfReach) {
					t.Fatalf("step %d: the trimmed index %d gives %v, its time %v", step, index, since, err)
				}
				continue
			}
			b.check(err)
			if got, byTime := b.treeAt(index), b.treeAt(at); !maps.Equal(got, want) || !maps.Equal(byTime, want) {
				t.Fatalf("step %d: the tree at %d is\n%v, by its time\n%v, want\n%v", step, index, got, byTime, want)
			}
		}
	}
}

func TestTheJournalStartsAnewAfterAGap(t *testing.T) {
	gaps := map[string]func(b *bench){
		"a snapshot": func(b *bench) {
			s, err := b.d.Snapshot()
			b.check(err)
			_, err = b.d.Install(s)
			b.check(err)
		},
		"a database of a release without a journal": func(b *bench) {
			b.check(b.d.w.script("DROP TABLE journal; DELETE FROM meta WHERE key = 'journal'"))
		},
		"a release without a journal in between": func(b *bench) { b.check(b.d.writeReach(1)) },
	}
	for name, gap := range gaps {
		b := newBench(t, Options{})
		old := b.save("a", "one")
		last := b.save("a", "two")
		b.check(b.d.Flush(t.Context()))
		gap(b)
		b.reopen()
		b.save("a", "three")
		if _, _, err := b.d.Since(old); !errors.Is(err, ErrOutOfReach) {
			t.Errorf("%s: the tree before it gives %v, want %v", name, err, ErrOutOfReach)
		}
		if got := b.treeAt(last)["a"]; got != "two" {
			t.Errorf("%s: the file held %q after it, want two", name, got)
		}
	}
}
