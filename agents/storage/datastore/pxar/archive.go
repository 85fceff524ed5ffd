package pxar

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
)

// An Archive is read from any place of it.
type Archive struct {
	from     io.ReaderAt
	size     int64
	payloads io.ReaderAt
}

// Open takes an archive of a size. The payloads of a split one are in an archive of their
// own.
func Open(from io.ReaderAt, size int64, payloads io.ReaderAt) Archive {
	return Archive{from, size, payloads}
}

// A File is one of a snapshot.
type File interface {
	io.ReaderAt
	Size() int64
}

// Endings of archives: of one, or of two with the descriptions and with the payloads.
const (
	ending      = ".pxar"
	metaEnding  = ".mpxar"
	otherEnding = ".ppxar"
)

// Find opens an archive of a snapshot, such as root.pxar, be it one file or two.
func Find(name string, open func(name string) (File, error)) (Archive, error) {
	from, err := open(name)
	if err == nil {
		return Open(from, from.Size(), nil), nil
	}
	stem, isWhole := strings.CutSuffix(name, ending)
	if !isWhole || !errors.Is(err, fs.ErrNotExist) {
		return Archive{}, err
	}
	meta, metaErr := open(stem + metaEnding)
	if metaErr != nil {
		return Archive{}, err
	}
	payloads, err := open(stem + otherEnding)
	if err != nil {
		return Archive{}, err
	}
	return Open(meta, meta.Size(), payloads), nil
}

// section is a part of an archive that a reader can go through, and pass over.
func (a Archive) section(at int64) *io.SectionReader {
	return io.NewSectionReader(a.from, at, a.size-at)
}

// At returns a reader of what is at a path, and below. It is an error that is fs.ErrNotExist
// if there is nothing.
func (a Archive) At(name string) (*Reader, error) {
	name = path.Clean("/" + name)
	if name == "/" {
		return NewReader(a.section(0), a.payloads), nil
	}
	at, end := int64(0), a.size
	below := "."
	for rest := name[1:]; ; {
		last, more, deeper := strings.Cut(rest, "/")
		var err error
		at, end, err = a.find(end, last)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if !deeper {
			r := NewReader(a.section(at), a.payloads)
			r.below = below
			return r, nil
		}
		below, rest = path.Join(below, last), more
	}
}

// children returns the entries of the index before a directory's end, and where that index begins.
func (a Archive) children(end int64) (all []child, index int64, err error) {
	last, err := readChild(io.NewSectionReader(a.from, end-tableSize, tableSize))
	if err != nil {
		return nil, 0, whole(err)
	}
	if last.hash != tail || last.size < headSize+tableSize || last.size > uint64(end) {
		return nil, 0, fs.ErrNotExist // it is no directory
	}
	index = end - int64(last.size)
	table := bufio.NewReader(io.NewSectionReader(a.from, index+headSize, int64(last.size)-headSize-tableSize))
	for {
		c, err := readChild(table)
		switch {
		case errors.Is(err, io.EOF):
			return all, index, nil
		case err != nil:
			return nil, 0, whole(err)
		case c.at == 0 || c.at > uint64(index) || len(all) == maxChildren:
			return nil, 0, damage("its index points outside of the archive")
		}
		all = append(all, c)
	}
}

// maxChildren bounds the memory for the index of a directory.
const maxChildren = 1 << 24

// find returns where a name of a directory is, by the directory's end, and where what it names
// has its own.
func (a Archive) find(end int64, name string) (at, itsEnd int64, err error) {
	all, index, err := a.children(end)
	if err != nil {
		return 0, 0, err
	}
	want := hashOf(name)
	for _, c := range all {
		if c.hash != want {
			continue
		}
		at = index - int64(c.at)
		r := NewReader(a.section(at), nil)
		_, size, err := r.head(itemName)
		if err != nil {
			return 0, 0, err
		}
		if found, err := r.text(size); err != nil || found == name {
			return at, at + int64(c.size), err
		}
	}
	return 0, 0, fs.ErrNotExist
}

// readChild reads one entry of an index.
func readChild(from io.Reader) (child, error) {
	var n [3]uint64
	err := binary.Read(from, binary.LittleEndian, &n)
	return child{n[0], n[1], n[2]}, err
}
