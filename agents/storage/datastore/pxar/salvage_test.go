package pxar

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// A gapped archive has a part that cannot be read.
type gapped struct {
	content  []byte
	from, to int64
}

func (g gapped) ReadAt(p []byte, at int64) (int, error) {
	if at >= g.to || at+int64(len(p)) <= g.from {
		return bytes.NewReader(g.content).ReadAt(p, at)
	}
	return copy(p, g.content[at:max(at, g.from)]), errors.New("gap")
}

// TestSalvageLosesOnlyWhatIsInTheGap moves a gap through an archive.
func TestSalvageLosesOnlyWhatIsInTheGap(t *testing.T) {
	dir := t.TempDir()
	shell(t, dir, `mkdir -p a/b/c d e; for d in . a a/b a/b/c d e; do for f in 0 m z; do yes "$d/$f" | head -c 500 >$d/$f; done; done; ln a/m e/link`)
	archive := pack(t, dir)
	for from := int64(0); from < int64(len(archive)); from += 37 {
		warnings, sound := 0, 0
		s := Open(gapped{archive, from, from + 200}, int64(len(archive)), nil).Salvage(func(error) error { warnings++; return nil })
		for h, err := s.Next(); !errors.Is(err, io.EOF); h, err = s.Next() {
			if err != nil {
				t.Fatalf("gap at %d: %v", from, err)
			}
			got, err := io.ReadAll(s)
			if err != nil || int64(len(got)) != h.Size {
				t.Fatalf("gap at %d: %s: %d bytes, %v", from, h.Name, len(got), err)
			}
			name, _, _ := strings.Cut(string(got), "\n")
			if want, err := os.ReadFile(filepath.Join(dir, name)); err == nil && bytes.Equal(got, want) && path.Base(name) == path.Base(h.Name) {
				sound++
			}
		}
		if sound < 16 || sound < 18 && warnings == 0 {
			t.Errorf("gap at %d: %d of 18 files, %d warnings", from, sound, warnings)
		}
	}
}
