package libzstd

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func randomBytes(size int) []byte {
	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // it never fails
	return content
}

// All releases restore with the decoder in Go.
func TestTheDecoderInGoReadsTheFrames(t *testing.T) {
	for name, c := range map[string]struct {
		content []byte
		maxSize int
	}{
		"nothing":  {nil, 16},
		"one byte": {[]byte{1}, 16},
		"text":     {bytes.Repeat([]byte("some text "), 1<<20), 4 << 10},
		"random":   {randomBytes(4 << 20), 4<<20 + 1024},
	} {
		for _, checksum := range []bool{false, true} {
			out, err := NewEncoder(1, checksum).AppendFrame([]byte("head"), c.content)
			frame, hasHead := bytes.CutPrefix(out, []byte("head"))
			if err != nil || !hasHead || len(frame) > c.maxSize {
				t.Fatalf("%s: got %d bytes that begin with %.4q, and error %v; want the head and at most %d more", name, len(out), out, err, c.maxSize)
			}
			if got, err := zstd.DecodeTo(nil, frame); err != nil || !bytes.Equal(got, c.content) {
				t.Errorf("%s: decoded %d bytes with error %v, want the %d of the content", name, len(got), err, len(c.content))
			}
		}
	}
}

func TestTheChecksumRevealsAChangedByte(t *testing.T) {
	frame, err := NewEncoder(1, true).AppendFrame(nil, randomBytes(1000))
	if err != nil {
		t.Fatal(err)
	}
	frame[500] ^= 1
	if _, err := zstd.DecodeTo(nil, frame); !errors.Is(err, zstd.ErrCRCMismatch) {
		t.Errorf("decoding gave error %v, want %v", err, zstd.ErrCRCMismatch)
	}
}
