package image

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A Part is where in an archive a file lies, in bytes.
type Part struct {
	Archive      string
	Offset, Size int64
}

// maxMembers is how many files an archive may have.
const maxMembers = 1000

// IsArchive reports whether a name is that of an OVA.
func IsArchive(name string) bool { return strings.EqualFold(filepath.Ext(name), ".ova") }

// SplitArchive tells the archive from the file in it: DIR/NAME.ova/FILE.
func SplitArchive(path string) (archive, member string, ok bool) {
	for i, c := range path {
		if c != '/' || !IsArchive(path[:i]) {
			continue
		}
		if info, err := os.Stat(path[:i]); err != nil || !info.IsDir() {
			return path[:i], path[i+1:], true
		}
	}
	return "", "", false
}

// A packedFile is a file in an archive.
type packedFile struct {
	Part
	name     string // relative to the OVF manifest
	isSparse bool   // stored without its holes, so that it cannot be read in place
}

// list returns the files of an archive. After an error it returns those before the fault.
func list(archive string) (all []packedFile, err error) {
	f, err := os.Open(archive)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for r := tar.NewReader(f); err == nil; {
		var head *tar.Header
		if head, err = r.Next(); err != nil {
			break
		}
		isAppleMetadata := strings.HasPrefix(filepath.Base(head.Name), "._")
		if isAppleMetadata || head.Typeflag != tar.TypeReg && head.Typeflag != tar.TypeGNUSparse {
			continue
		}
		if len(all) == maxMembers {
			return nil, fmt.Errorf("%s has more than %d files, which is the limit for an OVA: unpack it, and import its .ovf file", archive, maxMembers)
		}
		p := packedFile{Part: Part{Archive: archive, Size: head.Size}, name: filepath.Clean(head.Name)}
		p.isSparse = head.Typeflag == tar.TypeGNUSparse || head.PAXRecords["GNU.sparse.major"]+head.PAXRecords["GNU.sparse.numblocks"] != ""
		p.Offset, err = f.Seek(0, io.SeekCurrent) // the reader has taken no more than the header
		all = append(all, p)
	}
	if i := slices.IndexFunc(all, func(p packedFile) bool { return p.matches("*.ovf") }); i >= 0 {
		dir := filepath.Dir(all[i].name) + "/"
		for n := range all {
			all[n].name = strings.TrimPrefix(all[n].name, dir)
		}
	}
	if errors.Is(err, io.EOF) {
		return all, nil
	}
	if head, _ := readHead(f, sector); len(all) == 0 {
		for _, s := range packings {
			if s.offset == 0 && bytes.HasPrefix(head, []byte(s.magic)) {
				return nil, fmt.Errorf("%s is compressed with %s, but an OVA is a plain tar archive: unpack it, and import its .ovf file", archive, s.kind)
			}
		}
	}
	return all, fmt.Errorf("%s is truncated or no tar archive: %w", archive, err)
}

func (p packedFile) matches(member string) bool {
	return p.name == member || strings.EqualFold("*"+filepath.Ext(p.name), member)
}

// Find returns the part of an archive that is a file, which is named as the manifest names it. The
// archive is not compressed, so that the file can be read where it lies. The member *.EXT is the
// first one with that ending.
func Find(archive, member string) (Part, error) {
	all, err := list(archive)
	i := slices.IndexFunc(all, func(p packedFile) bool { return p.matches(member) })
	switch {
	case i < 0 && err == nil:
		return Part{}, fmt.Errorf("%s: '%s': %w", archive, member, fs.ErrNotExist)
	case i < 0, i == len(all)-1 && errors.Is(err, io.ErrUnexpectedEOF):
		return Part{}, err
	case all[i].isSparse:
		return Part{}, fmt.Errorf("%s: '%s' is stored as a sparse file; unpack the archive with tar, and import its OVF manifest", archive, member)
	}
	return all[i].Part, nil
}

// Exists reports whether there is a file, which may lie in an archive.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	if archive, member, ok := SplitArchive(path); ok {
		_, err = Find(archive, member)
	}
	return err == nil
}

// Open reads a file from start to end, which may lie in an archive.
func Open(path string) (io.ReadCloser, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, 0, f.size), f}, nil
}

// IsGzipped reports whether the disk of an appliance is compressed, which OVF allows under any name.
// It does not look at other files, which may be raw disks that begin with anything.
func IsGzipped(path string) bool {
	_, _, isPacked := SplitArchive(path)
	if isVMDK := strings.HasSuffix(path, ".vmdk") && !strings.HasSuffix(path, "-flat.vmdk"); !isPacked && !isVMDK {
		return false
	}
	f, err := open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head, _ := readHead(f, 3)
	return string(head) == "\x1f\x8b\x08"
}

// Manifest returns an OVF file, or that of an OVA, unless it has more than limit bytes.
func Manifest(path string, limit int64) ([]byte, error) {
	if IsArchive(path) {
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
