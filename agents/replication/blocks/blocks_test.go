package blocks_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
)

const block = replica.BlockSize

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// scribble writes random data, zeros and holes into a file.
func scribble(t *testing.T, random *rand.Rand, f *blocks.File, size int64, times int) {
	for range times {
		offset := random.Int64N(size)
		data := make([]byte, min(1+random.Int64N(3*block), size-offset))
		switch random.IntN(4) {
		case 0:
			if err := f.ZeroAt(offset, int64(len(data))); err != nil {
				t.Fatal(err)
			}
			continue
		case 1:
		default:
			for i := range data {
				data[i] = byte(random.Uint32())
			}
		}
		must(f.WriteAt(data, offset))
	}
}

// synchronize makes one file equal to another as a run does, and returns the length of the stream.
func synchronize(t *testing.T, to, from *blocks.File, size int64) int {
	hashes := must(os.CreateTemp(t.TempDir(), "hashes"))
	defer hashes.Close()
	var stream bytes.Buffer
	e := blocks.NewEncoder(&stream)
	for _, err := range []error{
		blocks.Copy(t.Context(), blocks.Hasher{To: hashes}, to, size),
		blocks.Copy(t.Context(), blocks.Filter{Hashes: hashes, Length: size, To: e}, from, size),
		e.Flush(),
		blocks.Decode(to, bytes.NewReader(stream.Bytes()), size),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(must(os.ReadFile(to.Name())), must(os.ReadFile(from.Name()))) {
		t.Fatalf("the copy of %d bytes differs from its source", size)
	}
	return stream.Len()
}

func TestOnlyTheBlocksThatDifferAreSent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int64{512, block, 20*block + 512, 1100 * block} {
		var files []*blocks.File
		for _, name := range []string{"source", "copy"} {
			path := filepath.Join(t.TempDir(), name)
			must(os.Create(path)).Close()
			f := must(blocks.OpenFile(path, true))
			defer f.File.Close()
			if err := f.Truncate(size); err != nil {
				t.Fatal(err)
			}
			scribble(t, random, f, size, 20)
			files = append(files, f)
		}
		synchronize(t, files[1], files[0], size)
		if sent := synchronize(t, files[1], files[0], size); sent != 0 {
			t.Errorf("%d bytes: %d bytes were sent for equal files, want 0", size, sent)
		}
		must(files[0].WriteAt([]byte("changed"), size-7))
		if sent := synchronize(t, files[1], files[0], size); sent == 0 || sent > block+17 {
			t.Errorf("%d bytes: %d bytes were sent for one changed block", size, sent)
		}
		if err := files[0].ZeroAt(0, size); err != nil {
			t.Fatal(err)
		}
		synchronize(t, files[1], files[0], size)
	}
}

func TestADamagedStreamIsRefused(t *testing.T) {
	var stream bytes.Buffer
	e := blocks.NewEncoder(&stream)
	must(e.WriteAt(bytes.Repeat([]byte{1}, block), block))
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	nowhere := blocks.Extents(func(int64, int64) error { return nil })
	if err := blocks.Decode(nowhere, bytes.NewReader(stream.Bytes()), block); err == nil {
		t.Error("a write beyond the end of the volume was accepted")
	}
	for _, length := range []int{1, 17, 18, stream.Len() - 1} {
		if err := blocks.Decode(nowhere, bytes.NewReader(stream.Bytes()[:length]), 2*block); err == nil {
			t.Errorf("a stream that was cut after %d bytes was accepted", length)
		}
	}
}
