package pxar

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Socket is the kind of a socket in a header, which archives of tar do not have.
const Socket = 's'

// A Reader goes through an archive as a [tar.Reader] does. Names are below the archive's
// root, which is "." and comes first; directories come before what is in them.
type Reader struct {
	from     io.Reader
	in       *bufio.Reader
	payloads io.ReaderAt // of a split archive, or nil
	dirs     []string    // that have not ended
	begun    bool
	below    string    // the directory of the only object that is read, "" for a whole archive
	content  io.Reader // of the present file
	left     int64     // of that, where it is in the archive itself
	place    int64     // of that, where it is in another one
}

// ErrDamaged says that an archive is not one, or not whole.
var ErrDamaged = errors.New("the archive is damaged")

// NewReader reads an archive from its beginning. The payloads of a split one are in an
// archive of their own; without that, files have a size and no content.
func NewReader(from io.Reader, payloads io.ReaderAt) *Reader {
	return &Reader{from: from, in: bufio.NewReaderSize(from, 1<<16), payloads: payloads}
}

// damage tells of something that no archive has.
func damage(format string, values ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, values...))
}

// whole tells of an end before the end.
func whole(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return damage("it is truncated")
	}
	return err
}

// head looks at the next item, and takes it if it is of one of the kinds.
func (r *Reader) head(kinds ...uint64) (kind uint64, size int64, err error) {
	b, err := r.in.Peek(headSize)
	if err != nil {
		return 0, 0, whole(err)
	}
	kind, full := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
	if full < headSize || full > 1<<62 {
		return 0, 0, damage("invalid item size of %d bytes", full)
	}
	for _, k := range kinds {
		if k == kind {
			_, err = r.in.Discard(headSize)
			return kind, int64(full) - headSize, err
		}
	}
	return 0, 0, nil
}

// largest is what is read of an item that describes a file.
const largest = 128 << 10 // bytes; the kernel has attributes of half of that

func (r *Reader) take(size int64) ([]byte, error) {
	if size > largest {
		return nil, damage("invalid metadata size of %d bytes", size)
	}
	b := make([]byte, size)
	_, err := io.ReadFull(r.in, b)
	return b, whole(err)
}

// text takes what ends with a zero.
func (r *Reader) text(size int64) (string, error) {
	b, err := r.take(size)
	if err != nil {
		return "", err
	}
	text, ok := bytes.CutSuffix(b, []byte{0})
	if !ok || len(text) == 0 || len(text) > longest || bytes.IndexByte(text, 0) >= 0 {
		return "", damage("%.20q is not a valid file name", b)
	}
	return string(text), nil
}

// skip passes over a part, without reading it if there is a way.
func (r *Reader) skip(size int64) error {
	if s, can := r.from.(io.Seeker); can && size > int64(r.in.Buffered()) {
		size -= int64(r.in.Buffered())
		r.in.Reset(r.from)
		_, err := s.Seek(size, io.SeekCurrent)
		return err
	}
	_, err := io.CopyN(io.Discard, r.in, size)
	return whole(err)
}

// Next returns what comes next in the archive, io.EOF at its end.
func (r *Reader) Next() (*tar.Header, error) {
	if err := r.skip(r.left); err != nil {
		return nil, err
	}
	r.left, r.content = 0, nil
	if !r.begun {
		r.begun = true
		if r.below == "" {
			return r.root()
		}
		return r.named()
	}
	for len(r.dirs) > 0 {
		kind, size, err := r.head(itemGoodbye)
		if err != nil {
			return nil, err
		}
		if kind == 0 {
			return r.named()
		}
		if err := r.skip(size); err != nil {
			return nil, err
		}
		r.dirs = r.dirs[:len(r.dirs)-1]
	}
	return nil, io.EOF
}

// root begins an archive.
func (r *Reader) root() (*tar.Header, error) {
	for _, known := range []uint64{itemVersion, itemPrelude} {
		kind, size, err := r.head(known)
		if err != nil {
			return nil, err
		}
		if kind == 0 {
			continue
		}
		b, err := r.take(size)
		if err != nil {
			return nil, err
		}
		if kind == itemVersion && (len(b) != 8 || binary.LittleEndian.Uint64(b) != 2) {
			return nil, fmt.Errorf("the backup's file archive has the unsupported format version %x", b)
		}
	}
	h, err := r.object(".")
	if err == nil && h.Typeflag != tar.TypeDir {
		err = damage("the archive does not begin with a directory")
	}
	return h, err
}

// named reads what has a name.
func (r *Reader) named() (*tar.Header, error) {
	_, size, err := r.head(itemName)
	if err != nil {
		return nil, err
	}
	name, err := r.text(size)
	if err != nil {
		return nil, err
	}
	if name == "." || name == ".." || strings.Contains(name, "/") {
		return nil, damage("%q is not a valid file name", name)
	}
	if len(r.dirs) > 0 {
		name = path.Join(r.dirs[len(r.dirs)-1], name)
	} else {
		name = path.Join(r.below, name)
	}
	if len(name) > largest {
		return nil, damage("invalid path length of %d bytes", len(name))
	}
	return r.object(name)
}

// object reads a file, up to its content.
func (r *Reader) object(name string) (*tar.Header, error) {
	kind, size, err := r.head(itemEntry, itemOldEntry, itemHardlink)
	if err != nil {
		return nil, err
	}
	b, err := r.take(size)
	if err != nil {
		return nil, err
	}
	h := &tar.Header{Name: name, Format: tar.FormatPAX, PAXRecords: map[string]string{}}
	switch {
	case kind == itemHardlink && len(b) > 9 && len(b) <= 9+longest && b[len(b)-1] == 0:
		h.Typeflag, h.Linkname = tar.TypeLink, string(b[8:len(b)-1])
		return h, nil
	case kind == itemEntry && len(b) == 40:
		h.ModTime = time.Unix(int64(binary.LittleEndian.Uint64(b[24:])), int64(binary.LittleEndian.Uint32(b[32:])))
	case kind == itemOldEntry && len(b) == 32:
		h.ModTime = time.Unix(0, int64(binary.LittleEndian.Uint64(b[24:])))
	default:
		return nil, damage("%s: invalid metadata", name)
	}
	mode := binary.LittleEndian.Uint64(b)
	h.Mode = int64(mode & 0o7777)
	h.Uid, h.Gid = int(binary.LittleEndian.Uint32(b[16:])), int(binary.LittleEndian.Uint32(b[20:]))
	setFlags(h, binary.LittleEndian.Uint64(b[8:]))
	if err := r.describe(h); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err := r.open(h, mode&unix.S_IFMT); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return h, nil
}

// open reads what makes a file one of its kind.
func (r *Reader) open(h *tar.Header, kind uint64) error {
	var item uint64
	switch kind {
	case unix.S_IFDIR:
		h.Typeflag = tar.TypeDir
		r.dirs = append(r.dirs, h.Name)
		return nil
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
		return nil
	case unix.S_IFSOCK:
		h.Typeflag = Socket
		return nil
	case unix.S_IFREG:
		h.Typeflag = tar.TypeReg
		return r.file(h)
	case unix.S_IFLNK:
		h.Typeflag, item = tar.TypeSymlink, itemSymlink
	case unix.S_IFCHR:
		h.Typeflag, item = tar.TypeChar, itemDevice
	case unix.S_IFBLK:
		h.Typeflag, item = tar.TypeBlock, itemDevice
	default:
		return damage("the entry has an unknown type")
	}
	_, size, err := r.head(item)
	if err != nil {
		return err
	}
	if item == itemSymlink {
		h.Linkname, err = r.text(size)
		return err
	}
	b, err := r.take(size)
	if err != nil {
		return err
	}
	if len(b) != 16 {
		return damage("the entry is not a device")
	}
	h.Devmajor, h.Devminor = int64(binary.LittleEndian.Uint32(b)), int64(binary.LittleEndian.Uint32(b[8:]))
	return nil
}

// file finds the content of a regular file.
func (r *Reader) file(h *tar.Header) error {
	kind, size, err := r.head(itemPayload, itemPayloadRef)
	if err != nil {
		return err
	}
	if kind == itemPayload {
		h.Size, r.left = size, size
		return nil
	}
	b, err := r.take(size)
	if err != nil {
		return err
	}
	if len(b) != 16 {
		return damage("the entry has no content")
	}
	at, size := int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint64(b[8:]))
	if r.payloads == nil {
		h.Size, r.place, r.content = size, at, missing{}
		return nil
	}
	var head [headSize]byte
	if _, err := r.payloads.ReadAt(head[:], at); err != nil {
		return whole(err)
	}
	if binary.LittleEndian.Uint64(head[:]) != itemPayload || binary.LittleEndian.Uint64(head[8:]) != uint64(size)+headSize {
		return damage("the entry's content is not at the recorded position in the payload archive")
	}
	h.Size, r.content = size, io.NewSectionReader(r.payloads, at+headSize, size)
	return nil
}

// Read reads the content of the present file.
func (r *Reader) Read(p []byte) (int, error) {
	if r.content != nil {
		return r.content.Read(p)
	}
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	return n, whole(err)
}

// missing is a payload that the reader was not given.
type missing struct{}

func (missing) Read([]byte) (int, error) {
	return 0, errors.New("the backup is incomplete: the archive with the files' contents (ppxar) is missing")
}
