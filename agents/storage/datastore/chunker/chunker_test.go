package chunker

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
)

// sample is 2 MiB that look random.
func sample() (data []byte) {
	for i := range uint64(65536) {
		sum := sha256.Sum256(binary.LittleEndian.AppendUint64(nil, i))
		data = append(data, sum[:]...)
	}
	return data
}

// cut returns the ends of all chunks, fed in pieces.
func cut(data []byte, piece int) (ends []int) {
	c := New(64 << 10)
	for start, have := 0, 0; have < len(data); {
		have = min(have+piece, len(data))
		for n := c.End(data[start:have]); n > 0; n = c.End(data[start:have]) {
			start += n
			ends = append(ends, start)
		}
	}
	return ends
}

func TestPiecesDoNotMatter(t *testing.T) {
	data := sample()
	want := cut(data, len(data))
	for _, piece := range []int{1000, 4096, 65537} {
		if got := cut(data, piece); !slices.Equal(got, want) {
			t.Errorf("in pieces of %d: %v, not %v", piece, got, want)
		}
	}
	start := 0
	for _, end := range want {
		if n := end - start; n < 16<<10 || n > 256<<10 {
			t.Errorf("a chunk of %d bytes", n)
		}
		start = end
	}
	if n := len(want); n < 20 || n > 50 {
		t.Errorf("%d cuts in 2 MiB, of 64 KiB on average", n)
	}
}

func TestAnInsertionMovesFewCuts(t *testing.T) {
	data := sample()
	before := cut(data, len(data))
	after := cut(slices.Concat(data[:500000], []byte("inserted"), data[500000:]), len(data)+8)
	same := 0
	for _, end := range before {
		if slices.Contains(after, end) && end < 500000 || slices.Contains(after, end+8) {
			same++
		}
	}
	if same < len(before)-4 {
		t.Errorf("%d of %d cuts are where they were", same, len(before))
	}
}

func TestTheLongest(t *testing.T) {
	if got := cut(bytes.Repeat([]byte{0}, 600<<10), 1<<20); !slices.Equal(got, []int{256 << 10, 512 << 10}) {
		t.Errorf("zeros are cut at %v", got)
	}
}

func TestCutsAreThoseOfTheOfficialClient(t *testing.T) {
	got := cut(sample(), 4096)
	if len(got) != 31 || !slices.Equal(got[:7], []int{66406, 127144, 252581, 304107, 320900, 338383, 392621}) || got[30] != 2060036 {
		t.Errorf("cuts at %v", got)
	}
	words, err := binary.Append(nil, binary.LittleEndian, table)
	if sum := fmt.Sprintf("%x", sha256.Sum256(words)); sum != "5b52080d38287da9d2e278466e3e0db7ec98e5e8b226f50612a56fa012b1f660" {
		t.Errorf("the table's checksum is %s: %v", sum, err)
	}
}
