package seekable

import (
	"bytes"
	"io"
	"testing"
)

// FuzzReader checks that a read of any file gives all bytes that its table promises, or an error.
func FuzzReader(f *testing.F) {
	for _, frames := range [][]string{nil, {"one frame"}, {"a", "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb", "cd"}} {
		var file bytes.Buffer
		w := NewWriter(&file, 1)
		for _, frame := range frames {
			_, _ = io.WriteString(w, frame) // Close reports an error
		}
		if err := w.Close(); err != nil {
			f.Fatal(err)
		}
		f.Add(file.Bytes(), uint32(len(frames)))
	}
	f.Fuzz(func(t *testing.T, file []byte, offset uint32) {
		r, err := NewReader(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			return
		}
		part := make([]byte, 32)
		n, err := r.ReadAt(part, int64(offset))
		want := min(int64(len(part)), max(0, r.Size()-int64(offset)))
		if (err == nil || err == io.EOF) && int64(n) != want {
			t.Errorf("got %d bytes at offset %d of %d, want %d", n, offset, r.Size(), want)
		}
	})
}
