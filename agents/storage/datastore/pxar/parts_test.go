package pxar

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/storage/datastore/index"
)

// shelf keeps payloads in chunks of its own size, and knows those of the last archive.
type shelf struct {
	content []byte
	chunks  *index.Index
	last    *shelf
	begun   int // of the chunk that is not full yet
	written int // bytes
	taken   int // the last chunk that was taken over, -1 for none or if more was written since
}

func (s *shelf) Place() int64 { return int64(len(s.content)) }

func (s *shelf) Write(p []byte) (int, error) {
	s.content, s.written, s.taken = append(s.content, p...), s.written+len(p), -1
	if len(s.content)-s.begun > 3000 {
		s.cut()
	}
	return len(p), nil
}

func (s *shelf) cut() {
	if chunk := s.content[s.begun:]; len(chunk) > 0 {
		s.chunks.Append(len(chunk), sha256.Sum256(chunk))
	}
	s.begun = len(s.content)
}

func (s *shelf) Again(at, size int64) (int64, error) {
	s.cut()
	first, last, err := s.last.chunks.Span(at, size)
	if err != nil {
		return 0, err
	}
	at += int64(len(s.content)) - first.Start
	if first.N == s.taken {
		at -= int64(first.Size())
		first.N++
	}
	for n := first.N; n <= last.N; n++ {
		c, err := s.last.chunks.Chunk(n)
		if err != nil {
			return 0, err
		}
		s.content = append(s.content, s.last.content[c.Start:c.End]...)
		s.cut()
	}
	s.taken = last.N
	return at, nil
}

// TestUnchangedFilesAreNotReadAgain archives a tree that changes from day to day.
func TestUnchangedFilesAreNotReadAgain(t *testing.T) {
	dir, random := t.TempDir(), rand.New(rand.NewPCG(5, 0))
	grow(t, dir, random, 4)
	if err := os.WriteFile(filepath.Join(dir, "large"), bytes.Repeat([]byte("0123456789"), 5000), 0o644); err != nil {
		t.Fatal(err)
	}
	var meta []byte
	var before *shelf
	for day := range 8 {
		root, err := os.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		var last *Before
		if before != nil {
			last = NewBefore(bytes.NewReader(meta), before.chunks)
		}
		var stream, now bytes.Buffer
		err = PackParts(t.Context(), root, Options{Exclude: []string{"/gone"}}, last, &stream)
		root.Close()
		if err != nil {
			t.Fatal(err)
		}
		s := &shelf{chunks: index.NewDynamic(), last: before, taken: -1}
		if err := Split(&stream, &now, s); err != nil {
			t.Fatal(err)
		}
		s.cut()
		all, got := read(t, Open(bytes.NewReader(now.Bytes()), int64(now.Len()), bytes.NewReader(s.content)).whole(t))
		_, want := read(t, NewReader(bytes.NewReader(pack(t, dir, "/gone")), nil))
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("day %d: the contents are others", day)
		}
		if day > 0 && s.written > 60_000 {
			t.Errorf("day %d: %d of %d bytes were read again", day, s.written, len(s.content))
		}
		meta, before = now.Bytes(), s
		for _, h := range all { // a few are changed, added and removed
			if h.Typeflag != tar.TypeReg || h.Name == GivenFile || random.IntN(len(all)) > 1 {
				continue
			}
			name := filepath.Join(dir, h.Name)
			err := os.WriteFile(name+"new", []byte(h.Name), 0o644)
			if random.IntN(3) == 0 {
				err = os.Remove(name)
			} else if err == nil {
				err = os.WriteFile(name, []byte(fmt.Sprint("changed on day ", day)), 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func (a Archive) whole(t *testing.T) *Reader {
	r, err := a.At("/")
	if err != nil {
		t.Fatal(err)
	}
	return r
}
