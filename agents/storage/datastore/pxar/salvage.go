package pxar

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"time"
)

// A Salvage goes through an archive of which parts cannot be read, as a Reader does. It finds
// what comes behind a gap by the indexes of directories. Lost content reads as zeros; a directory
// whose name is lost is called lost-OFFSET.
type Salvage struct {
	archive Archive
	lost    func(error) error
	todo    []span          // the next one is last
	reader  *Reader         // of the present object
	scan    bool            // it is a directory without index, which is read in order up to the gap
	files   map[string]bool // that hard links may lead to

	name    string // of the present file
	content *io.SectionReader
}

// A span is where an object is in the archive, with its name and all that is in it.
type span struct {
	at, end int64
	dir     string // that it is in, "" for the root
}

// Salvage returns a reader of all that can be read. Lost gets the error of each failed read: unless it
// returns nil, reading ends.
func (a Archive) Salvage(lost func(error) error) *Salvage {
	return &Salvage{archive: a, lost: lost, todo: []span{{0, a.size, ""}}, files: map[string]bool{}}
}

// Next returns the next object that can be read, io.EOF at the end.
func (s *Salvage) Next() (*tar.Header, error) {
	for s.scan || len(s.todo) > 0 {
		h, err := s.step()
		if h != nil && h.Typeflag == tar.TypeLink && !s.files[path.Clean(h.Linkname)] {
			h, err = nil, fmt.Errorf("%s: hard link to %s: %w", h.Name, h.Linkname, fs.ErrNotExist)
		}
		if err != nil {
			if err := s.lost(err); err != nil {
				return nil, err
			}
		}
		if h != nil {
			s.open(h)
			return h, nil
		}
	}
	return nil, io.EOF
}

// step reads one object. It may return a stand-in along with an error.
func (s *Salvage) step() (*tar.Header, error) {
	if s.scan {
		h, err := s.reader.Next()
		if s.scan = err == nil; s.scan || errors.Is(err, io.EOF) {
			return h, nil
		}
		return nil, fmt.Errorf("the entries after %s: %w", s.name, err)
	}
	next := s.todo[len(s.todo)-1]
	s.todo = s.todo[:len(s.todo)-1]
	s.reader = NewReader(s.archive.section(next.at), s.archive.payloads)
	s.reader.below = next.dir
	h, err := s.reader.Next()
	if err == nil {
		s.scan = h.Typeflag == tar.TypeDir && !s.enter(next, h.Name)
		return h, nil
	}
	name := "."
	if next.dir != "" {
		name = path.Join(next.dir, fmt.Sprint("lost-", next.at))
	}
	if !s.enter(next, name) {
		return nil, fmt.Errorf("an entry of %s/: %w", next.dir, err)
	}
	mode := int64(0o700) // nobody knows who might see it
	if name == "." {
		mode = 0o755
	}
	return &tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: mode, ModTime: time.Now()}, fmt.Errorf("cannot read the name and attributes of the directory %s: %w", name, err)
}

// enter queues what is in a directory, and reports whether its index could be read.
func (s *Salvage) enter(dir span, name string) bool {
	all, index, err := s.archive.children(dir.end)
	slices.SortFunc(all, func(a, b child) int { return cmp.Compare(a.at, b.at) }) // counted backwards
	end := index
	for _, c := range all {
		if at := index - int64(c.at); at > dir.at && at < end {
			s.todo, end = append(s.todo, span{at, end, name}), at
		}
	}
	return err == nil
}

// open finds the content of the object that the reader has come to.
func (s *Salvage) open(h *tar.Header) {
	s.name, s.files[h.Name] = h.Name, true
	if payload, split := s.reader.content.(*io.SectionReader); split {
		s.content = payload
		return
	}
	from := s.reader.from.(*io.SectionReader)
	at, _ := from.Seek(0, io.SeekCurrent) // never fails
	s.content = io.NewSectionReader(from, at-int64(s.reader.in.Buffered()), h.Size)
}

// Read reads the content of the present file.
func (s *Salvage) Read(p []byte) (int, error) {
	const stride = 64 << 10 // bytes that are given up at a time
	n, err := s.content.Read(p)
	if n > 0 {
		return n, nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return 0, err
	}
	at, _ := s.content.Seek(0, io.SeekCurrent) // never fails
	if err := s.lost(fmt.Errorf("%s: %w", s.name, err)); err != nil {
		return 0, err
	}
	n = int(min(int64(len(p)), stride, s.content.Size()-at))
	clear(p[:n])
	_, err = s.content.Seek(int64(n), io.SeekCurrent)
	return n, err
}
