// Package datastoretest provides the conformance suite that every datastore implementation must
// pass.
package datastoretest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// Random returns bytes that do not compress, the same for a seed.
func Random(seed uint64, n int) []byte {
	var s [32]byte
	s[0], s[1] = byte(seed), byte(seed>>8)
	data := make([]byte, n)
	rand.NewChaCha8(s).Read(data)
	return data
}

// Conform has a store that is empty keep backups, with a key and without.
func Conform(t *testing.T, store datastore.Store) {
	key, err := blob.NewKey([32]byte{1, 2, 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Run("plain", func(t *testing.T) { group(t, store, "100", nil) })
	t.Run("encrypted", func(t *testing.T) { group(t, store, "101", key) })
}

// content is what the guest of the tests has. The disk ends in the middle of a chunk.
type content struct{ disk, stream []byte }

func group(t *testing.T, store datastore.Store, id string, key *blob.Key) {
	ctx := t.Context()
	first := datastore.Snapshot{Type: "vm", ID: id, Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	second := first
	second.Time = second.Time.Add(time.Hour)

	had := content{slices.Concat(Random(1, 2*index.ChunkSize), make([]byte, 2*index.ChunkSize), Random(2, 1<<20)), Random(3, 20<<20)}
	sum, count := had.write(t, store, first, key, nil)
	if count.Zero != 2*index.ChunkSize || count.Read != int64(len(had.disk)+len(had.stream)) {
		t.Errorf("the first backup: %+v", count)
	}
	had.compare(t, store, first, key)

	// The next one sends what changed, be it told or found.
	later := content{bytes.Clone(had.disk), slices.Concat(had.stream[:10<<20], []byte("inserted"), had.stream[10<<20:])}
	later.disk[index.ChunkSize] ^= 1
	if _, count = later.write(t, store, second, key, &sum); count.Sent > 40<<20 || count.Sent < 4<<20 {
		t.Errorf("the second backup: %+v", count)
	}
	later.compare(t, store, second, key)
	had.compare(t, store, first, key)
	lists(t, store, first, second, key)

	if _, err := store.Begin(ctx, first); err == nil {
		t.Error("an older snapshot is added")
	}
	annotations(t, store, second, key)
}

// write makes a snapshot. With since, only the changed chunk of the disk is written.
func (c content) write(t *testing.T, store datastore.Store, s datastore.Snapshot, key *blob.Key, since *datastore.Digest) (datastore.Digest, datastore.Count) {
	t.Helper()
	ctx := t.Context()
	b, err := datastore.Create(ctx, store, s, key)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Abort(ctx)
	if _, err := store.Begin(ctx, s); !errors.Is(err, datastore.ErrBusy) {
		t.Errorf("a second writer of the group: %v", err)
	}
	disk, err := b.Image(ctx, "drive-scsi0.img", int64(len(c.disk)), since)
	if err != nil {
		t.Fatal(err)
	}
	if disk.Based() != (since != nil) {
		t.Errorf("based on the last one: %v", disk.Based())
	}
	chunks := func(yield func(int) bool) {
		for n := disk.Len() - 1; n >= 0; n-- {
			if (since == nil || n == 1) && !yield(n) {
				return
			}
		}
	}
	if err := disk.Copy(ctx, bytes.NewReader(c.disk), chunks, 2); err != nil {
		t.Fatal(err)
	}
	sum, err := disk.Close(ctx)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := b.Archive(ctx, "root.pxar")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyBuffer(struct{ io.Writer }{stream}, struct{ io.Reader }{bytes.NewReader(c.stream)}, make([]byte, 1<<20)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(stream.Close(), b.Blob(ctx, "qemu-server.conf", []byte("name: web\n")), b.Finish(ctx, "first\nsecond")); err != nil {
		t.Fatal(err)
	}
	return sum, b.Count()
}

// compare reads a snapshot back.
func (c content) compare(t *testing.T, store datastore.Store, s datastore.Snapshot, key *blob.Key) {
	t.Helper()
	r, err := datastore.Read(t.Context(), store, s, key)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := store.Forget(t.Context(), s); err == nil {
		t.Error("a snapshot is removed while it is read")
	}
	if text, err := r.Blob(t.Context(), "qemu-server.conf"); err != nil || string(text) != "name: web\n" {
		t.Errorf("%q, %v", text, err)
	}
	if _, err := r.Blob(t.Context(), "fw.conf"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
	for name, want := range map[string][]byte{"drive-scsi0.img": c.disk, "root.pxar": c.stream} {
		f, err := r.Open(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, not the %d written: %v", name, len(got), len(want), err)
		}
	}
}

func lists(t *testing.T, store datastore.Store, first, second datastore.Snapshot, key *blob.Key) {
	all, err := store.Snapshots(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []datastore.Snapshot{first, second} {
		at := slices.IndexFunc(all, func(i datastore.Info) bool { return i.String() == s.String() })
		if at < 0 {
			t.Errorf("%s is not listed", s)
		} else if i := all[at]; i.Size < 30<<20 || len(i.Files) < 3 || i.Notes == "" || (i.Fingerprint != "") != (key != nil) || i.Owner == "" {
			t.Errorf("%+v", i)
		}
	}
}

func annotations(t *testing.T, store datastore.Store, s datastore.Snapshot, key *blob.Key) {
	ctx := t.Context()
	if err := errors.Join(store.SetNotes(ctx, s, "other"), store.Protect(ctx, s, true), store.Log(ctx, s, key.Encode([]byte("log")))); err != nil {
		t.Fatal(err)
	}
	if err := store.Forget(ctx, s); err == nil {
		t.Error("a protected snapshot is removed")
	}
	if i := info(ctx, store, s); !i.Protected || i.Notes != "other" {
		t.Errorf("%+v", i)
	}
	if err := errors.Join(store.Protect(ctx, s, false), store.Forget(ctx, s)); err != nil {
		t.Error(err)
	}
	if i := info(ctx, store, s); i.ID != "" {
		t.Errorf("removed, and listed: %+v", i)
	}
}

// info returns what is listed of a snapshot.
func info(ctx context.Context, store datastore.Store, s datastore.Snapshot) datastore.Info {
	all, _ := store.Snapshots(ctx, s.Namespace, "") // an error lists nothing
	for _, i := range all {
		if i.String() == s.String() {
			return i
		}
	}
	return datastore.Info{}
}
