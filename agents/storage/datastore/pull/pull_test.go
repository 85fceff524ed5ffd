package pull_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/local"
	"etcpve/agents/storage/datastore/pull"
	"etcpve/agents/storage/datastore/remote"
	"etcpve/agents/storage/datastore/serve/servetest"
	"etcpve/fixtures/memory"
)

// newStore makes one in a directory that is not on a disk, which would be synced.
func newStore(t *testing.T) local.Store {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "datastore-")
	if err == nil {
		t.Cleanup(func() { os.RemoveAll(dir) })
		err = local.Create(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	s, err := local.Open(dir, "root@pam")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// keep makes a backup of a stream at a second.
func keep(t *testing.T, s datastore.Store, id string, second int, stream []byte) datastore.Snapshot {
	t.Helper()
	key, err := blob.NewKey([32]byte{1})
	if err != nil {
		t.Fatal(err)
	}
	n := datastore.Snapshot{Type: "ct", ID: id, Time: time.Date(2026, 1, 2, 3, 4, second, 0, time.UTC)}
	b, err := datastore.Create(t.Context(), s, n, key)
	if err != nil {
		t.Fatal(err)
	}
	a, err := b.Archive(t.Context(), "root.pxar")
	if err != nil {
		t.Fatal(err)
	}
	_, err = a.Write(stream)
	if err = errors.Join(err, a.Close(), b.Blob(t.Context(), "pct.conf", []byte("cores: 1\n")), b.Finish(t.Context(), "noted"), s.Log(t.Context(), n, key.Encode([]byte("log")))); err != nil {
		t.Fatal(err)
	}
	return n
}

// A frail source sends one chunk, and breaks when that has come.
type frail struct {
	datastore.Store
	left *atomic.Int64
	came chan struct{}
}

type frailSource struct {
	datastore.Source
	frail
}

func (f frail) Open(ctx context.Context, s datastore.Snapshot) (datastore.Source, error) {
	source, err := f.Store.Open(ctx, s)
	return frailSource{source, f}, err
}

func (f frailSource) Chunk(ctx context.Context, d datastore.Digest) ([]byte, error) {
	if f.left.Add(-1) < 0 {
		<-f.came
		return nil, errors.New("the line is cut")
	}
	defer close(f.came)
	return f.Source.Chunk(ctx, d)
}

func TestCopies(t *testing.T) {
	server, here := servetest.New(t), newStore(t)
	there := remote.New(server.At)
	stream := datastoretest.Random(1, 16<<20)
	first := keep(t, there, "100", 1, stream)
	keep(t, there, "101", 1, []byte("other"))
	o := pull.Options{Say: t.Logf, Wants: func(s datastore.Snapshot) bool { return s.ID == "100" }}

	// What was cut off is not listed, and what came is not fetched again.
	broken := frail{there, new(atomic.Int64), make(chan struct{})}
	broken.left.Store(1)
	if _, err := pull.Run(t.Context(), broken, here, o); err == nil || !strings.Contains(err.Error(), "the line is cut") {
		t.Fatal(err)
	}
	if all, err := here.Snapshots(t.Context(), "", ""); err != nil || len(all) != 0 {
		t.Errorf("%v, %v", all, err)
	}
	count, err := pull.Run(t.Context(), there, here, o)
	if err != nil || count.Snapshots != 1 || count.Fetched > count.Bytes-100_000 || count.Fetched < 1<<20 {
		t.Fatalf("%+v, %v", count, err)
	}

	// The next one has only what is new, and nothing comes twice.
	stream[len(stream)-1] ^= 1
	second := keep(t, there, "100", 2, stream)
	for _, want := range []int{1, 0} {
		count, err = pull.Run(t.Context(), there, here, o)
		if err != nil || count.Snapshots != want || count.Fetched > 1<<20 {
			t.Errorf("%+v, %v", count, err)
		}
	}
	key, err := blob.NewKey([32]byte{1})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []datastore.Snapshot{first, second} {
		r, err := datastore.Read(t.Context(), here, n, key)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		f, err := r.Open(t.Context(), "root.pxar")
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
		if stream[len(stream)-1] ^= 1; err != nil || string(got) != string(stream) || r.Unprotected.Notes != "noted" {
			t.Errorf("%s: %d bytes, %v", n, len(got), err)
		}
	}
}

// A rotten store cannot open one snapshot.
type rotten struct {
	datastore.Store
	snapshot datastore.Snapshot
	err      error
}

func (r rotten) Open(ctx context.Context, s datastore.Snapshot) (datastore.Source, error) {
	if s.Time.Equal(r.snapshot.Time) {
		return nil, r.err
	}
	return r.Store.Open(ctx, s)
}

func TestDamageHoldsUpNoLaterSnapshot(t *testing.T) {
	there := newStore(t)
	first := keep(t, there, "100", 1, []byte("one"))
	keep(t, there, "100", 2, []byte("two"))
	for cause, want := range map[error]int{blob.ErrDamaged: 1, index.ErrDamaged: 1, os.ErrNotExist: 1, os.ErrDeadlineExceeded: 0} {
		count, err := pull.Run(t.Context(), rotten{there, first, cause}, newStore(t), pull.Options{Say: t.Logf})
		if !errors.Is(err, cause) || count.Snapshots != want {
			t.Errorf("%v: %+v, %v", cause, count, err)
		}
	}
}

func TestTheBandwidthLimitHolds(t *testing.T) {
	from, to := newStore(t), newStore(t)
	keep(t, from, "100", 1, datastoretest.Random(1, 1<<20))
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := pull.Run(t.Context(), from, to, pull.Options{Say: t.Logf, Limit: 1 << 10})
		if got := time.Since(began).Truncate(time.Second); err != nil || got != 1024*time.Second {
			t.Errorf("1 MiB at 1 KiB/s took %s of virtual time, want 1024 s; error: %v", got, err)
		}
	})
}

func TestAPlainBackupIsRefusedAndHoldsUpNoLaterOne(t *testing.T) {
	from, to := newStore(t), newStore(t)
	b, err := datastore.Create(t.Context(), from, datastore.Snapshot{Type: "ct", ID: "100", Time: time.Unix(1, 0)}, nil)
	if err == nil {
		err = errors.Join(b.Blob(t.Context(), "pct.conf", []byte("cores: 1\n")), b.Finish(t.Context(), ""))
	}
	if err != nil {
		t.Fatal(err)
	}
	encrypted := keep(t, from, "100", 1, []byte("files"))
	_, err = pull.Run(t.Context(), from, to, pull.Options{Say: t.Logf, CheckKey: func(_ datastore.Snapshot, fingerprint string) error {
		if key, _ := blob.NewKey([32]byte{1}); fingerprint == key.Fingerprint() {
			return nil
		}
		return fmt.Errorf("it has the key %q", fingerprint)
	}})
	if err == nil || !strings.Contains(err.Error(), `it has the key ""`) {
		t.Errorf("got the error %v, want one about encryption", err)
	}
	if all, err := to.Snapshots(t.Context(), "", ""); err != nil || len(all) != 1 || all[0].String() != encrypted.String() {
		t.Errorf("got the copies %v, %v; want only %s", all, err, encrypted)
	}
}

func TestDamagedCopiesAreRepaired(t *testing.T) {
	dir, from := memory.Dir(t), newStore(t)
	if err := local.Create(dir); err != nil {
		t.Fatal(err)
	}
	to, err := local.Open(dir, "root@pam")
	if err != nil {
		t.Fatal(err)
	}
	all := []datastore.Snapshot{keep(t, from, "100", 1, []byte("same")), keep(t, from, "100", 2, []byte("same")), keep(t, from, "101", 1, []byte("other"))}
	run := func() (pull.Count, error) { return pull.Run(t.Context(), from, to, pull.Options{Say: t.Logf}) }
	verify := func(want bool) {
		t.Helper()
		for _, n := range all {
			if sound, err := to.Proof(t.Logf).Snapshot(t.Context(), n, ""); sound != want || err != nil {
				t.Fatalf("%s: sound is %t, %v; want %t", n, sound, err, want)
			}
		}
	}
	_, err = run()
	chunks, _ := filepath.Glob(dir + "/.chunks/*/*")
	if err != nil || len(chunks) != 2 {
		t.Fatalf("got the chunks %q, %v; want two", chunks, err)
	}
	if err := errors.Join(os.Remove(chunks[0]), os.WriteFile(chunks[1], []byte("rotten"), 0o600)); err != nil {
		t.Fatal(err)
	}
	verify(false)
	for _, want := range []int{3, 0} {
		if count, err := run(); err != nil || count.Repaired != want {
			t.Errorf("got %+v, %v; want %d repaired", count, err, want)
		}
	}
	verify(true)

	all = all[:1]
	if err := os.Remove(filepath.Join(dir, all[0].String(), "pct.conf.blob")); err != nil {
		t.Fatal(err)
	}
	verify(false)
	if _, err := run(); err == nil || !strings.Contains(err.Error(), "still damaged") {
		t.Errorf("a copy without its configuration: got the error %v, want that it is still damaged", err)
	}
}

func TestAPullWarnsOfAGroupThatALaterSnapshotBlocks(t *testing.T) {
	there, here := newStore(t), newStore(t)
	keep(t, there, "100", 1, []byte("never copied"))
	keep(t, here, "100", 9, []byte("later"))
	keep(t, there, "101", 1, []byte("copied"))
	keep(t, there, "102", 1, []byte("before a migration"))
	keep(t, here, "102", 9, []byte("from another node"))
	hasMigrated := func(s datastore.Snapshot) bool { return s.ID == "102" }
	for range 2 {
		var said string
		_, err := pull.Run(t.Context(), there, here, pull.Options{HasOtherSource: hasMigrated, Say: func(format string, args ...any) { said += fmt.Sprintf(format, args...) }})
		if err != nil || strings.Count(said, "WARN: ") != 1 || !strings.Contains(said, "WARN: ct/100/") {
			t.Errorf("got %q and %v, want one warning, of ct/100", said, err)
		}
	}
}

func TestAPullWarnsOfARecentBackupThatAMigrationHasLeftBehind(t *testing.T) {
	there, here := newStore(t), newStore(t)
	now := int(time.Since(keep(t, there, "100", 0, []byte("old")).Time).Seconds())
	keep(t, there, "100", now-7200, []byte("before the migration"))
	keep(t, here, "100", now-3600, []byte("from another node"))
	var said string
	_, err := pull.Run(t.Context(), there, here, pull.Options{
		HasOtherSource: func(datastore.Snapshot) bool { return true },
		Say:            func(format string, args ...any) { said += fmt.Sprintf(format, args...) },
	})
	if err != nil || !strings.HasPrefix(said, "WARN: ct/100/") {
		t.Errorf("got %q and %v, want a warning", said, err)
	}
}

func TestTheLastBackupsOfAGuestsFormerNodeAreCopiedOnce(t *testing.T) {
	former, present, target := newStore(t), newStore(t), newStore(t)
	reached := map[local.Store]map[string]time.Time{former: {}, present: {}}
	expect := func(from local.Store, want int) {
		t.Helper()
		if got, err := pull.Run(t.Context(), from, target, pull.Options{Say: t.Logf, Reached: reached[from]}); err != nil || got.Snapshots != want {
			t.Fatalf("got %d copies and %v, want %d", got.Snapshots, err, want)
		}
	}
	first := keep(t, former, "100", 1, []byte("copied at once"))
	expect(former, 1)
	last := keep(t, former, "100", 2, []byte("before the migration"))
	keep(t, present, "100", 3, []byte("after the migration"))
	expect(present, 1)
	expect(former, 1)
	if sound, err := target.Proof(t.Logf).Snapshot(t.Context(), last, "UPID:x"); !sound {
		t.Fatalf("the former node's last backup has no intact copy: %v", err)
	}
	if err := errors.Join(target.Forget(t.Context(), first), target.Forget(t.Context(), last)); err != nil {
		t.Fatal(err)
	}
	expect(former, 0) // what was pruned does not return
}

func TestOlderBackupsAreCopiedOnRequest(t *testing.T) {
	from, to := newStore(t), newStore(t)
	old := keep(t, from, "100", 1, []byte("old"))
	keep(t, to, "100", 2, []byte("new"))
	for i, want := range []int{0, 1, 0} {
		if got, err := pull.Run(t.Context(), from, to, pull.Options{Say: t.Logf, Older: i > 0}); err != nil || got.Snapshots != want {
			t.Errorf("run %d: got %d copies and %v, want %d", i, got.Snapshots, err, want)
		}
	}
	if sound, err := to.Proof(t.Logf).Snapshot(t.Context(), old, "UPID:x"); !sound {
		t.Errorf("the copy is damaged: %v", err)
	}
}
