package multisha

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"testing"
)

// variants calls do with each way to hash that this processor has.
func variants(do func(name string)) {
	defer func(m method) { best = m }(best)
	for _, best = range methods() {
		do(best.name)
	}
}

func TestSumsAreSHA256(t *testing.T) {
	data := make([]byte, 5<<20)
	rand.NewChaCha8([32]byte{}).Read(data)
	messages := [][]byte{data[:4<<20], data[1:][:4<<20], data[2:][:4<<20]}
	for size := range 300 { // all paddings, alignments and sizes of groups
		for range 3 + size%11 {
			messages = append(messages, data[len(messages):][:size])
		}
	}
	variants(func(name string) {
		for _, suffix := range [][]byte{nil, data[:32]} {
			sums := Sums[[sha256.Size]byte](messages, suffix)
			for n, m := range messages {
				if sums[n] != sha256.Sum256(slices.Concat(m, suffix)) {
					t.Fatalf("%s: wrong sum of message %d, of %d + %d bytes", name, n, len(m), len(suffix))
				}
			}
		}
	})
}

func BenchmarkSums(b *testing.B) {
	data := bytes.Repeat([]byte{1}, 32<<20)
	variants(func(name string) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				Sums[[sha256.Size]byte](slices.Collect(slices.Chunk(data, 4<<20)), nil)
			}
		})
	})
}
