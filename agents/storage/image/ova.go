package image

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A Part is where in an archive a file lies, in bytes.
type Part struct {
	Archive      string
	Offset, Size int64
}

// maxMembers is how many files of an archive are looked at.
const maxMembers = 1000

// SplitArchive tells the archive from the file in it: DIR/NAME.ova/FILE.
func SplitArchive(path string) (archive, member string, ok bool) {
	i := strings.LastIndex(path, ".ova/")
	if i < 0 {
		return "", "", false
	}
	return path[:i+len(".ova")], path[i+len(".ova/"):], true
}

// Find returns the part of an archive that is a file. The archive is not
// compressed, so that the file can be read where it lies. The member *.EXT is the
// first one with that ending.
func Find(archive, member string) (Part, error) {
	f, err := os.Open(archive)
	if err != nil {
		return Part{}, err
	}
	defer f.Close()
	r := tar.NewReader(f)
	for range maxMembers {
		head, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return Part{}, fmt.Errorf("%s: %w", archive, err)
		}
		if head.Name != member && "*"+filepath.Ext(head.Name) != member || head.Typeflag != tar.TypeReg {
			continue
		}
		// The reader takes no more than the header before it is asked for content.
		at, err := f.Seek(0, io.SeekCurrent)
		return Part{Archive: archive, Offset: at, Size: head.Size}, err
	}
	return Part{}, fmt.Errorf("%s: '%s': %w", archive, member, fs.ErrNotExist)
}

// Manifest returns an OVF file, or that of an OVA, unless it has more than limit bytes.
func Manifest(path string, limit int64) ([]byte, error) {
	if strings.HasSuffix(path, ".ova") {
		path += "/*.ovf"
	}
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if f.size > limit {
		return nil, fmt.Errorf("%s: the OVF manifest of %d bytes is too large", path, f.size)
	}
	return io.ReadAll(io.NewSectionReader(f, 0, f.size))
}

// open opens an image, which may lie in an archive.
func open(path string) (file, error) {
	archive, member, packed := SplitArchive(path)
	if !packed {
		f, err := os.Open(path)
		if err != nil {
			return file{}, err
		}
		size, err := f.Seek(0, io.SeekEnd) // a device has no size in its stat
		return file{f, f, size}, err
	}
	p, err := Find(archive, member)
	if err != nil {
		return file{}, err
	}
	f, err := os.Open(archive)
	return file{io.NewSectionReader(f, p.Offset, p.Size), f, p.Size}, err
}

// readPart reads the head of an image in an archive.
func readPart(path, format string) (Info, error) {
	f, err := open(path)
	if err != nil {
		return Info{}, err
	}
	defer f.Close()
	switch format {
	case "raw":
		return Info{Size: f.size}, nil
	case "qcow2":
		return decorated(path)(qcow2(f))
	case "vmdk":
		return decorated(path)(vmdk(f))
	}
	return Info{}, fmt.Errorf("%s: image format '%s' is not supported", path, format)
}
