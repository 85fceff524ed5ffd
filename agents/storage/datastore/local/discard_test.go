package local

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/index"
)

// beginBackup writes a disk into a snapshot of a guest that it leaves unfinished.
func beginBackup(t *testing.T, s Store, id string, disk []byte) (*datastore.Backup, error) {
	t.Helper()
	n := snapshot
	n.ID = id
	b, err := datastore.Create(t.Context(), s, n, nil)
	if err != nil {
		t.Fatal(err)
	}
	i, err := b.Image(t.Context(), "drive-scsi0.img", int64(len(disk)), nil)
	if err != nil {
		t.Fatal(err)
	}
	all := func(yield func(int) bool) {
		for n := 0; n < i.Len() && yield(n); n++ {
		}
	}
	return b, i.Copy(t.Context(), bytes.NewReader(disk), all, 2)
}

func TestAFailedBackupRemovesOnlyWhatNobodyElseMayNeed(t *testing.T) {
	old, shared, own := datastoretest.Random(1, index.ChunkSize), datastoretest.Random(2, index.ChunkSize), datastoretest.Random(3, index.ChunkSize)
	other := snapshot
	other.ID = "102"
	for name, c := range map[string]struct {
		meanwhile             func(Store) error
		keepsShared, keepsOwn bool
	}{
		"alone":             {func(Store) error { return nil }, false, false},
		"a finished backup": {func(s Store) error { backup(t, s, other, shared); return nil }, true, false},
		"a running backup": {func(s Store) error {
			w, err := s.Begin(t.Context(), other)
			t.Cleanup(func() { _ = w.Abort(t.Context()) })
			return err
		}, true, true},
		"a backup whose lock this node does not see": {func(s Store) error {
			w, err := s.Begin(t.Context(), other)
			w.(*session).release()
			return err
		}, true, true},
		"a mark": {func(s Store) error {
			return unix.UtimesNano(s.chunk(digest(shared)), []unix.Timespec{{Sec: 1}, {Nsec: unix.UTIME_OMIT}}) // by a clock that is behind
		}, true, false},
	} {
		s := create(t)
		backup(t, s, snapshot, old)
		b, err := beginBackup(t, s, "101", slices.Concat(old, shared, own))
		if err = errors.Join(err, c.meanwhile(s), b.Abort(t.Context())); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if !s.has(old) || s.has(shared) != c.keepsShared || s.has(own) != c.keepsOwn {
			t.Errorf("%s: has the old chunk: %t, the shared one: %t, its own: %t; want true, %t, %t", name, s.has(old), s.has(shared), s.has(own), c.keepsShared, c.keepsOwn)
		}
	}
}
