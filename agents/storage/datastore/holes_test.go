package datastore_test

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/chunker"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/local"
)

// TestHolesAreCutAsTheChunkerCutsThem although it does not see them, and come back as zeros.
func TestHolesAreCutAsTheChunkerCutsThem(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	stream := slices.Concat(make([]byte, 100<<10), datastoretest.Random(1, 3<<20), make([]byte, 70<<20), []byte("x"), make([]byte, 30<<20))
	dir := t.TempDir()
	must(local.Create(dir))
	store, err := local.Open(dir, "root@pam")
	must(err)
	s := datastore.Snapshot{Type: "ct", ID: "100", Time: time.Unix(1e9, 0)}
	b, err := datastore.Create(t.Context(), store, s, nil)
	must(err)
	a, err := b.Archive(t.Context(), "root.pxar")
	must(err)
	for piece := range slices.Chunk(stream, 33_333) {
		_, err := a.Write(piece)
		must(err)
	}
	must(errors.Join(a.Close(), b.Finish(t.Context(), "")))
	r, err := datastore.Read(t.Context(), store, s, nil)
	must(err)
	defer r.Close()
	f, err := r.Open(t.Context(), "root.pxar")
	must(err)
	got := make([]byte, len(stream))
	if _, err := io.ReadFull(io.NewSectionReader(f, 0, f.Size()), got); err != nil || f.Size() != int64(len(stream)) || !bytes.Equal(got, stream) {
		t.Fatalf("%d bytes come back, and not the %d that were written: %v", f.Size(), len(stream), err)
	}
	if got := f.ZerosAt(100<<10 + 3<<20); got <= 70<<20-4096 || got > 70<<20 || f.ZerosAt(200<<10) != 0 {
		t.Errorf("the hole of 70 MiB has %d bytes", got)
	}
	source, err := store.Open(t.Context(), s)
	must(err)
	defer source.Close()
	list, err := source.Index(t.Context(), "root.pxar.didx")
	must(err)
	for cutter, at := chunker.New(chunker.Average), 0; at < len(stream); {
		want := cmp.Or(cutter.End(stream[at:]), len(stream)-at)
		if c, err := list.At(int64(at)); err != nil || c.Size() != want {
			t.Fatalf("the chunk at %d has %d bytes, want %d: %v", at, c.Size(), want, err)
		}
		at += want
	}
}
