package blob

import (
	"bytes"
	"encoding/base64"
	"math/rand/v2"
	"slices"
	"testing"
)

func randomChunk(seed byte) []byte {
	chunk := make([]byte, 4<<20)
	rand.NewChaCha8([32]byte{seed}).Read(chunk)
	return chunk
}

func TestRandomChunksAreKeptAsTheyAre(t *testing.T) {
	for seed := range byte(8) {
		chunk := randomChunk(seed)
		if !looksRandom(chunk) {
			t.Errorf("seed %d: not seen to be random", seed)
		}
		for _, k := range []*Key{nil, zeroKey(t)} {
			encoded := k.Encode(chunk)
			if got, err := k.Decode(encoded); err != nil || !bytes.Equal(got, randomChunk(seed)) || !bytes.Equal(chunk, got) {
				t.Fatalf("seed %d, sealed %v: another content, %v", seed, Sealed(encoded), err)
			}
		}
	}
}

func TestWhatIsMostlyRandomIsStillCompressed(t *testing.T) {
	random := randomChunk(0)
	pages := slices.Clone(random)
	for page := range slices.Chunk(pages, 16<<10) {
		clear(page[15<<10:])
	}
	for name, chunk := range map[string][]byte{
		"base64":                 base64.StdEncoding.AppendEncode(nil, random[:3<<20]),
		"a hole of 20 KiB":       slices.Concat(random[:1<<20], make([]byte, 20<<10), random[1<<20:]),
		"pages with a free end":  pages,
		"copies of a small file": bytes.Repeat(random[:8<<10], 512),
	} {
		if looksRandom(chunk) {
			t.Errorf("%s: taken for random", name)
		}
	}
}

func BenchmarkEncodeRandom(b *testing.B) {
	k, err := NewKey([32]byte{})
	if err != nil {
		b.Fatal(err)
	}
	chunk := randomChunk(0)
	b.SetBytes(int64(len(chunk)))
	var buffer []byte
	for b.Loop() {
		buffer = k.EncodeInto(buffer, chunk)
	}
}
