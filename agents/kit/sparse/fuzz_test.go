package sparse

import (
	"bytes"
	"io"
	"testing"
)

// FuzzDecoder checks that Read and WriteTo agree about any stream, and keep to the limit.
func FuzzDecoder(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x04data\xff\xff\xf0\x00\x00\x00\x00\x01x\x00\x00\x00\x00"))
	f.Add([]byte("\x80\x00\x00\x00")) // 2 GiB of zeros
	f.Add([]byte("\x00\x00\x00\x04da"))
	const limit = 64 << 10
	f.Fuzz(func(t *testing.T, stream []byte) {
		read, readErr := io.ReadAll(NewDecoder(bytes.NewReader(stream), limit))
		var written bytes.Buffer
		_, writeErr := NewDecoder(bytes.NewReader(stream), limit).WriteTo(&written)
		if len(read) > limit || written.Len() > limit {
			t.Errorf("got %d and %d bytes, want at most %d", len(read), written.Len(), limit)
		}
		if readErr != writeErr || readErr == nil && !bytes.Equal(read, written.Bytes()) {
			t.Errorf("Read gives %d bytes and %v, but WriteTo gives %d bytes and %v", len(read), readErr, written.Len(), writeErr)
		}
	})
}
