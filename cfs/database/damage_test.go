package database

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/command"
	"etcpve/cfs/database/mark"
	"etcpve/cfs/tree"
)

// contents returns every file of a tree.
func contents(t *tree.Tree) map[string]string {
	all := map[string]string{}
	for _, e := range t.State().Entries {
		if !e.Dir {
			path, _ := t.Path(e.Inode)
			all[path] = string(e.Data)
		}
	}
	return all
}

// killed makes a database with files of all sizes, partly copied back, and returns its
// files as a kill leaves them.
func killed(t *testing.T, b *bench) map[string][]byte {
	t.Helper()
	b.run(command.Command{Op: command.Mkdir, Path: "d"})
	for i := range 60 {
		b.save(fmt.Sprintf("d/%d", i), strings.Repeat(fmt.Sprintf("line %d\n", i), 1+i*i))
		if i == 30 {
			b.check(b.d.Flush(t.Context()))
			b.check(b.d.Checkpoint())
		}
	}
	b.check(b.d.Flush(t.Context()))
	b.save("last", "last")
	return files(t, b.path)
}

// TestDamageIsNoticed changes, cuts and removes at random what a single node has left, and
// has it opened again: everything is there, or nothing is opened and no byte changed.
func TestDamageIsNoticed(t *testing.T) {
	b := newBench(t, Options{Mark: filepath.Join(t.TempDir(), "durable"), ForceSingleNode: true})
	left := killed(t, b)
	marked := b.d.mark.State()
	want := contents(b.tree)
	random := rand.New(rand.NewPCG(77, 5))
	refused, opened, saved := 0, 0, 0.0
	for i := range 80 {
		harmed := map[string][]byte{"": left[""], "-wal": left["-wal"], "-shm": nil}
		what := harm(harmed, i, random)
		path := filepath.Join(t.TempDir(), "config.db")
		put(t, path, harmed)
		opt := b.opt
		opt.Mark = filepath.Join(t.TempDir(), "durable")
		marked.File = mark.FileOf(path) // it is the same one
		m, err := mark.Create(opt.Mark, marked)
		b.check(errors.Join(err, m.Close()))
		into := tree.New()
		d, err := Open(path, into, opt)
		if err != nil {
			refused++
			if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrLost) {
				t.Errorf("%s: refused without its reason: %v", what, err)
			}
			for suffix, data := range files(t, path) {
				if suffix != "-shm" && string(data) != string(harmed[suffix]) {
					t.Errorf("%s: refused, and %q was changed", what, suffix)
				}
			}
			saved += recovered(t, path, opt, what, want)
			continue
		}
		opened++
		if r := d.Recovered(); r.Last > r.Applied {
			entries, err := d.Entries(r.Applied+1, r.Last+1, 1<<30)
			b.check(err)
			_, _, err = d.Apply(entries, nil)
			b.check(err)
		}
		got := contents(into)
		for path, content := range want {
			if got[path] != content {
				t.Errorf("%s: opened, and %s has %d bytes of %d", what, path, len(got[path]), len(content))
				break
			}
		}
		b.check(d.Abandon())
	}
	t.Logf("refused %d, whole %d; recovered %.0f %% of the files", refused, opened, 100*saved/float64(refused))
	if refused < 40 || opened < 5 {
		t.Error("the harm is not what it should be")
	}
}

// recovered returns which share of the files Recover gets back. None may be another one
// than it was, and what is missing must be said.
func recovered(t *testing.T, path string, opt Options, what string, want map[string]string) float64 {
	t.Helper()
	to := filepath.Join(t.TempDir(), "new.db")
	r, err := Recover(path, to, opt)
	if err != nil {
		t.Logf("%s: %v", what, err)
		return 0
	}
	into := tree.New()
	d, err := Open(to, into, Options{})
	if err != nil {
		t.Errorf("%s: recovered, and not opened: %v", what, err)
		return 0
	}
	defer d.Abandon()
	got := contents(into)
	for path, content := range got {
		if want[path] != content && !strings.HasPrefix(path, "recovered/") {
			t.Errorf("%s: recovered %s with %d bytes of %d", what, path, len(content), len(want[path]))
		}
	}
	if len(got) < len(want) && len(r.Lost) == 0 || r.Files != len(got) {
		t.Errorf("%s: recovered %d of %d files, and says %+v", what, len(got), len(want), r)
	}
	return float64(len(got)) / float64(len(want))
}

// harm does one thing to the files of a database.
func harm(files map[string][]byte, i int, random *rand.Rand) string {
	suffix := []string{"", "-wal"}[random.IntN(2)]
	data := append([]byte(nil), files[suffix]...)
	at := random.IntN(len(data))
	what := fmt.Sprintf("%q of %d bytes, at %d: ", suffix, len(data), at)
	switch i % 5 {
	case 0:
		files[suffix] = data[:at]
		return what + "cut"
	case 1:
		clear(data[at:min(len(data), at+4096)])
		what += "4096 bytes cleared"
	case 2:
		files[suffix] = nil
		return what + "removed"
	default:
		data[at] ^= 1 << random.IntN(8)
		what += "a bit changed"
	}
	files[suffix] = data
	return what
}

// TestTheLogAloneIsEnough removes the file of a young database, which has everything in its
// write-ahead log.
func TestTheLogAloneIsEnough(t *testing.T) {
	b := newBench(t, Options{})
	for i := range 30 {
		b.save(fmt.Sprint(i), strings.Repeat("text", 100*i))
	}
	left := files(t, b.path)
	left[""] = nil
	path := filepath.Join(t.TempDir(), "config.db")
	put(t, path, left)
	if _, err := Open(path, tree.New(), Options{}); !errors.Is(err, ErrDamaged) {
		t.Errorf("opened: %v", err)
	}
	if share := recovered(t, path, Options{}, "no file", contents(b.tree)); share != 1 {
		t.Errorf("recovered %.2f", share)
	}
}

// TestAnOldVersionIsWholeOrRefused changes a byte of a content that only the history has.
func TestAnOldVersionIsWholeOrRefused(t *testing.T) {
	from, b := newBench(t, Options{}), newBench(t, Options{})
	from.save("a", "as it was")
	s, err := from.d.Snapshot()
	b.check(err)
	_, err = b.d.Install(s)
	b.check(err)
	b.save("a", "overwritten")
	b.check(b.d.Flush(t.Context()))
	if got := b.content("a", 0); got != "as it was" {
		t.Errorf("the version before the log is %q", got)
	}
	b.check(b.d.w.script("UPDATE base SET data = CAST('as it Was' AS BLOB)"))
	b.reopen() // the tree itself is whole
	if got, err := b.d.Content(t.Context(), "a", 0); !errors.Is(err, ErrDamaged) {
		t.Errorf("a changed version is shown: %q, %v", got, err)
	}
	// As a program wrote it that knows of no checksum.
	b.check(b.d.w.script("UPDATE base SET sum = NULL"))
	if got := b.content("a", 0); got != "as it Was" {
		t.Errorf("a version without a checksum is %q", got)
	}
}
