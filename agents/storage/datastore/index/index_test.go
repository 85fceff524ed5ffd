package index

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"testing"
	"time"

	"etcpve/agents/storage/datastore/blob"
)

// must returns a value that has to come without an error.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func encode(i *Index) []byte {
	must(i.Seal(time.Unix(1, 0)))
	return must(io.ReadAll(i.Stored()))
}

func numbered(n int) (d blob.Digest) {
	binary.LittleEndian.PutUint64(d[:], uint64(n+1))
	return d
}

func TestDisk(t *testing.T) {
	i := NewFixed(2*ChunkSize + 100)
	for n := range i.Len() {
		must(n, i.Set(n, numbered(n)))
	}
	stored := encode(i)
	got := must(Read(bytes.NewReader(stored)))
	if got.Len() != 3 || got.Size() != i.Size() || must(got.Sum()) != sha256.Sum256(stored[header:]) || !got.Fixed() {
		t.Errorf("%+v", got)
	}
	if c := must(got.Chunk(2)); c != (Chunk{2, 2 * ChunkSize, 2*ChunkSize + 100, blob.Digest{3}}) || must(got.At(2*ChunkSize-1)).N != 1 {
		t.Errorf("%+v", c)
	}
}

func TestStream(t *testing.T) {
	i := NewDynamic()
	must(i, errors.Join(i.Append(100, blob.Digest{1}), i.Append(5, blob.Digest{2})))
	got := must(Read(bytes.NewReader(encode(i))))
	if got.Size() != 105 || got.Fixed() || must(got.At(100)) != (Chunk{1, 100, 105, blob.Digest{2}}) || must(got.At(99)) != (Chunk{0, 0, 100, blob.Digest{1}}) {
		t.Errorf("%+v", got)
	}
	if c, err := got.At(105); err == nil {
		t.Errorf("behind the end is %+v", c)
	}
}

func TestDamaged(t *testing.T) {
	fixed, dynamic := encode(NewFixed(ChunkSize)), NewDynamic()
	must(dynamic, dynamic.Append(0, blob.Digest{}))
	for _, data := range [][]byte{nil, make([]byte, 5000), fixed[:4100], append(fixed, 0), encode(dynamic), fixed[:4096]} {
		if _, err := Read(bytes.NewReader(data)); !errors.Is(err, ErrDamaged) {
			t.Errorf("%d bytes: %v", len(data), err)
		}
	}
}

// Two indexes of this disk and the set of its chunks are 17 MiB long.
func TestMemoryDoesNotGrowWithTheDisk(t *testing.T) {
	first := NewFixed(512 << 30)
	for n := range first.Len() {
		must(n, first.Set(n, numbered(n)))
	}
	must(first.Seal(time.Now()))
	second := must(must(Read(first.Stored())).Clone())
	var known Known
	must(second, known.AddAll(second))

	var memory runtime.MemStats
	runtime.GC()
	if runtime.ReadMemStats(&memory); memory.HeapAlloc > 10<<20 {
		t.Errorf("%d MiB are in use", memory.HeapAlloc>>20)
	}
	for n := range first.Len() {
		if must(second.Chunk(n)).Digest != numbered(n) || must(known.Size(numbered(n))) != ChunkSize {
			t.Fatalf("chunk %d is lost", n)
		}
	}
	if other := numbered(first.Len()); must(known.Size(other)) != 0 || !must(known.Add(other, 1)) || must(known.Add(other, 1)) {
		t.Error("a chunk is not new exactly once")
	}
}

// FuzzRead expects the chunks of any index that Read accepts to follow each other without a gap.
func FuzzRead(f *testing.F) {
	stream := NewDynamic()
	must(stream, errors.Join(stream.Append(100, numbered(0)), stream.Append(5, numbered(1))))
	disk := NewFixed(100)
	must(disk, disk.Set(0, numbered(0)))
	f.Add(encode(stream))
	f.Add(encode(disk))
	f.Fuzz(func(t *testing.T, stored []byte) {
		i, err := Read(bytes.NewReader(stored))
		if err != nil {
			return
		}
		var end int64
		err = i.Each(func(c Chunk) error {
			if c.Start != end || c.End < c.Start {
				t.Fatalf("the chunk %+v follows one that ends at %d", c, end)
			}
			end = c.End
			return nil
		})
		if err == nil && end != i.Size() {
			t.Errorf("the chunks end at %d, want %d", end, i.Size())
		}
	})
}
