package local

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
)

func TestAChunkIsWholeWhereverItLiesInMemory(t *testing.T) {
	memory := make([]byte, 1<<20)
	rand.Read(memory)
	path := filepath.Join(t.TempDir(), "chunk")
	for _, start := range []int{0, 1, 512} { // a direct write from an odd address is refused
		for _, size := range []int{0, 1, block - 1, block, block + 1, 100*block + 44} {
			want := memory[start:][:size]
			if err := publish(path, uncached(want)); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes from %d: %d others, %v", size, start, len(got), err)
			}
		}
	}
}
