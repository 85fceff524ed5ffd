package pxar

import (
	"archive/tar"
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"
)

// Names of the files of a snapshot, without their endings.
const (
	Root     = "root.pxar"  // a container's files
	Meta     = "root.mpxar" // the same, but for their contents
	Contents = "root.ppxar" // those
	Catalog  = "catalog.pcat1"
)

const catalogMagic = "\x91\xfd\x60\xf9\xc4\x67\x58\xd5"

// An Entry is a line of a catalog. Kind is d, f, l, h, b, c, p or s.
type Entry struct {
	Name     string
	Kind     byte
	Size     int64 // of a file
	Modified int64 // seconds since 1970, of a file
	block    uint64
}

var kinds = map[byte]byte{tar.TypeDir: 'd', tar.TypeReg: 'f', tar.TypeSymlink: 'l', tar.TypeLink: 'h', tar.TypeBlock: 'b', tar.TypeChar: 'c', tar.TypeFifo: 'p', Socket: 's'}

// A cataloger writes directories, those below before those above.
type cataloger struct {
	out  *bufio.Writer
	at   uint64
	open []folder // the directories that have not ended
}

type folder struct {
	name    string
	entries []Entry
}

// WriteCatalog reads an archive to its end, and writes the catalog of a snapshot that has it
// under a name.
func WriteCatalog(archive *Reader, name string, to io.Writer) error {
	c := cataloger{out: bufio.NewWriter(to), open: []folder{{}}}
	c.put([]byte(catalogMagic))
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		for len(c.open) > 1+depth(h.Name) {
			c.close()
		}
		if h.Typeflag == tar.TypeDir {
			c.open = append(c.open, folder{name: h.Name})
			continue
		}
		c.add(Entry{Name: path.Base(h.Name), Kind: kinds[h.Typeflag], Size: h.Size, Modified: h.ModTime.Unix()})
	}
	for len(c.open) > 1 {
		if len(c.open) == 2 {
			c.open[1].name = name
		}
		c.close()
	}
	root := c.at
	c.block(c.open[0].entries)
	c.put(binary.LittleEndian.AppendUint64(nil, root))
	return c.out.Flush()
}

// depth is how many directories a path is in.
func depth(name string) int {
	if name == "." {
		return 0
	}
	return 1 + strings.Count(name, "/")
}

func (c *cataloger) put(b []byte) {
	n, _ := c.out.Write(b) // which remembers its error
	c.at += uint64(n)
}

func (c *cataloger) add(e Entry) {
	last := &c.open[len(c.open)-1]
	last.entries = append(last.entries, e)
}

// close writes the innermost directory.
func (c *cataloger) close() {
	last := c.open[len(c.open)-1]
	c.open = c.open[:len(c.open)-1]
	at := c.at
	c.block(last.entries)
	c.add(Entry{Name: path.Base(last.name), Kind: 'd', block: at})
}

func (c *cataloger) block(entries []Entry) {
	b := appendNumber(nil, uint64(len(entries)))
	for _, e := range entries {
		b = append(b, e.Kind)
		b = append(appendNumber(b, uint64(len(e.Name))), e.Name...)
		switch e.Kind {
		case 'd':
			b = appendNumber(b, c.at-e.block)
		case 'f':
			b = appendSigned(appendNumber(b, uint64(e.Size)), e.Modified)
		}
	}
	c.put(appendNumber(nil, uint64(len(b))))
	c.put(b)
}

// appendNumber writes seven bits a byte, the lowest first; the eighth says that there is
// more.
func appendNumber(b []byte, n uint64) []byte { return binary.AppendUvarint(b, n) }

// appendSigned writes a negative number as if there was more behind it, and ends it by a
// zero.
func appendSigned(b []byte, n int64) []byte {
	if n >= 0 {
		return appendNumber(b, uint64(n))
	}
	b = appendNumber(b, uint64(-n))
	b[len(b)-1] |= 0x80
	return append(b, 0)
}

// number reads what appendSigned writes, and appendNumber.
func number(from io.ByteReader) (int64, error) {
	n := uint64(0)
	for shift := 0; shift < 77; shift += 7 {
		b, err := from.ReadByte()
		if err != nil {
			return 0, whole(err)
		}
		if b == 0 && shift > 0 {
			return -int64(n), nil
		}
		if n |= uint64(b&0x7f) << shift; b < 0x80 {
			return int64(n), nil
		}
	}
	return 0, damage("unterminated number")
}

// List returns what a catalog of a size has in a directory, whose path begins with the name
// of an archive. It is an error that is fs.ErrNotExist if there is no such directory.
func List(catalog io.ReaderAt, size int64, dir string) ([]Entry, error) {
	var b [8]byte
	if _, err := catalog.ReadAt(b[:], 0); err != nil || string(b[:]) != catalogMagic {
		return nil, damage("the backup has no file catalog")
	}
	if _, err := catalog.ReadAt(b[:], size-8); err != nil && !errors.Is(err, io.EOF) {
		return nil, whole(err)
	}
	at := binary.LittleEndian.Uint64(b[:])
	entries, err := readBlock(catalog, size, at)
	for name := range strings.SplitSeq(strings.Trim(path.Clean("/"+dir), "/"), "/") {
		if err != nil || name == "" {
			break
		}
		found := false
		for _, e := range entries {
			if found = e.Kind == 'd' && e.Name == name; found {
				entries, err = readBlock(catalog, size, e.block)
				break
			}
		}
		if !found {
			return nil, fs.ErrNotExist
		}
	}
	return entries, err
}

// readBlock reads a directory of a catalog.
func readBlock(catalog io.ReaderAt, size int64, at uint64) (entries []Entry, err error) {
	if at < uint64(len(catalogMagic)) || at >= uint64(size) {
		return nil, damage("its catalog points outside of itself")
	}
	from := bufio.NewReader(io.NewSectionReader(catalog, int64(at), size-int64(at)))
	if _, err := number(from); err != nil { // bytes
		return nil, err
	}
	count, err := number(from)
	for range count {
		if err != nil {
			return nil, err
		}
		var e Entry
		if e, err = readEntry(from, at); err == nil {
			entries = append(entries, e)
		}
	}
	return entries, err
}

func readEntry(from *bufio.Reader, block uint64) (e Entry, err error) {
	if e.Kind, err = from.ReadByte(); err != nil {
		return e, whole(err)
	}
	size, err := number(from)
	if err != nil {
		return e, err
	}
	if size < 0 || size > longest {
		return e, damage("invalid name length of %d bytes", size)
	}
	name := make([]byte, size)
	if _, err := io.ReadFull(from, name); err != nil {
		return e, whole(err)
	}
	e.Name = string(name)
	switch e.Kind {
	case 'd':
		var distance int64
		distance, err = number(from)
		if err == nil && (distance <= 0 || uint64(distance) > block) {
			err = damage("its catalog contains a loop")
		}
		e.block = block - uint64(distance)
	case 'f':
		if e.Size, err = number(from); err == nil {
			e.Modified, err = number(from)
		}
	}
	return e, err
}
