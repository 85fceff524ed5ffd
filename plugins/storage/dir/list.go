package dir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"etcpve/agents/storage"
	"etcpve/agents/storage/image"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/lazyregexp"
)

// List returns the volumes of a content type, sorted by path. Files that are no
// volumes are passed over.
func (p Plugin) List(_ context.Context, c *storage.Config, q storage.Query) ([]storage.Info, error) {
	switch q.Content {
	case storage.Images, storage.Rootdir:
		return p.listImages(c, q)
	case storage.ISO, storage.Vztmpl:
		if q.VMID != 0 {
			return nil, nil // they belong to no guest
		}
	}
	dir, entries, err := read(c, q.Content)
	if err != nil {
		return nil, err
	}
	if q.Content == storage.Backup {
		return p.listBackups(dir, entries, q), nil
	}
	var all []storage.Info
	for _, e := range entries {
		if i, ok := p.file(dir, e.Name(), q); ok {
			all = append(all, i)
		}
		if q.Content == storage.Import && e.IsDir() {
			all = append(all, p.listVMX(dir, e.Name(), q)...)
		}
	}
	return all, nil
}

// listVMX returns the .vmx files in a folder. They stand for the disks beside them.
func (p Plugin) listVMX(dir, folder string, q storage.Query) (all []storage.Info) {
	entries, _ := os.ReadDir(filepath.Join(dir, folder)) // such as lost+found, which must not hide the others
	for _, e := range entries {
		if i, ok := p.file(dir, folder+"/"+e.Name(), q); ok && i.Format == "vmx" {
			all = append(all, i)
		}
	}
	return all
}

// read returns the entries of a content type's directory, none if there is no
// directory.
func read(c *storage.Config, content string) (string, []os.DirEntry, error) {
	dir, err := c.Subdir(content)
	if err != nil {
		return "", nil, err
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return dir, entries, err
}

// file returns what is listed of a file that is no image.
func (p Plugin) file(dir, name string, q storage.Query) (storage.Info, bool) {
	v, err := storage.ParseFile(q.Content + "/" + name)
	if err != nil || strings.HasPrefix(name, ".") {
		return storage.Info{}, false
	}
	stat, ok := statOf(filepath.Join(dir, name))
	if !ok || stat.Mode&syscall.S_IFMT != syscall.S_IFREG {
		return storage.Info{}, false
	}
	return storage.Info{Name: v.Name, Content: v.Content, Size: stat.Size, Created: stat.Ctim.Sec, Format: listedFormat(v)}, true
}

func statOf(path string) (stat syscall.Stat_t, ok bool) {
	return stat, syscall.Stat(path, &stat) == nil
}

// listedFormat is the word a listing has for a file's format.
func listedFormat(v storage.Volume) string {
	_, ext, _ := cutExtension(v.File)
	switch v.Content {
	case storage.Vztmpl:
		if packed, ok := strings.CutPrefix(strings.ToLower(ext), "tar."); ok {
			return "t" + packed
		}
		return "tar"
	case storage.Snippets:
		return "snippet"
	case storage.Import:
		return v.Format
	}
	return strings.ToLower(ext)
}

var extension = lazyregexp.New(`\.((?:tar|vma|TAR|VMA)\.[^.]+|[^.]+)$`)

// cutExtension cuts a name before its extension, of which "tar.gz" is one.
func cutExtension(name string) (stem, ext string, ok bool) {
	m := extension.FindStringSubmatchIndex(name)
	if m == nil {
		return name, "", false
	}
	return name[:m[0]], name[m[2]:m[3]], true
}

// maxNotes is how much is read of the notes beside a backup, in bytes.
const maxNotes = 64 << 10

// ownerInName finds the guest in a backup's name that is not vzdump's own.
var ownerInName = lazyregexp.New(`-([1-9][0-9]{2,8})-[^/]+$`)

// ownerOf returns the guest in a backup's name, or 0.
func ownerOf(name string) uint32 {
	m := ownerInName.FindStringSubmatch(name)
	if m == nil {
		return 0
	}
	vmid, _ := strconv.ParseUint(m[1], 10, 32) // at most nine digits
	return uint32(vmid)
}

// listBackups returns the archives among the entries of a directory. It selects those of one guest by
// name first, because each look at a file of a network storage is a round trip.
func (p Plugin) listBackups(dir string, entries []os.DirEntry, q storage.Query) (all []storage.Info) {
	wanted, zone, notes := fmt.Sprintf("-%d-", q.VMID), p.zone(), make([]byte, maxNotes+1)
	has := func(name string) bool {
		_, found := slices.BinarySearchFunc(entries, name, func(e os.DirEntry, name string) int { return strings.Compare(e.Name(), name) })
		return found
	}
	for _, e := range entries {
		isBesideArchive := slices.Contains([]string{".log", ".notes", ".protected", ".series"}, filepath.Ext(e.Name()))
		if isBesideArchive || q.VMID != 0 && !strings.Contains(e.Name(), wanted) {
			continue
		}
		i, ok := p.file(dir, e.Name(), q)
		if !ok {
			continue
		}
		if i.VMID = ownerOf(e.Name()); q.VMID != 0 && i.VMID != q.VMID {
			continue
		}
		i.Subtype = "unknown"
		if a, err := storage.ParseArchive(e.Name(), zone); err == nil {
			i.Subtype = a.Type
			if a.Standard {
				i.Created = a.Created.Unix()
			}
		}
		path := filepath.Join(dir, e.Name())
		if has(e.Name() + ".notes") {
			i.Notes = firstLineOfNotes(path+".notes", notes)
		}
		// Pruning relies on these two, so they are looked for even if the listing lacks them.
		_, i.Protected = statOf(path + ".protected")
		i.Series = series.OfArchive(path)
		all = append(all, i)
	}
	return all
}

// firstLineOfNotes returns "" for notes that cannot be read, or that fill the buffer.
func firstLineOfNotes(path string, buffer []byte) string {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // which also saves package os four calls
	if err != nil {
		return ""
	}
	defer f.Close()
	n, err := f.Read(buffer)
	if err != nil || n == len(buffer) {
		return ""
	}
	line, _, _ := bytes.Cut(buffer[:n], []byte("\n"))
	return string(line)
}

func (p Plugin) listImages(c *storage.Config, q storage.Query) ([]storage.Info, error) {
	dir, owners, err := read(c, storage.Images)
	if err != nil {
		return nil, err
	}
	var all []storage.Info
	for _, owner := range owners {
		vmid, err := strconv.ParseUint(owner.Name(), 10, 32)
		if err != nil || !q.Wants(uint32(vmid)) {
			continue
		}
		files, err := os.ReadDir(filepath.Join(dir, owner.Name()))
		if err != nil {
			continue // removed meanwhile, or no directory
		}
		for _, f := range files {
			if i, ok := p.imageInfo(filepath.Join(dir, owner.Name()), owner.Name()+"/"+f.Name()); ok {
				i.Content = q.Of(i.VMID)
				all = append(all, i)
			}
		}
	}
	return all, nil
}

// besideBase is how a linked clone records the base it stands on.
var besideBase = lazyregexp.New(`^\.\./(\d+)/([^/]+\.(?:raw|qcow2|vmdk|subvol))$`)

// imageInfo returns what is listed of an image.
func (p Plugin) imageInfo(dir, name string) (storage.Info, bool) {
	v, err := storage.ParseFile(name)
	if err != nil || strings.HasPrefix(v.File, ".") {
		return storage.Info{}, false
	}
	path := filepath.Join(dir, v.File)
	stat, ok := statOf(path)
	isDir := stat.Mode&syscall.S_IFMT == syscall.S_IFDIR
	if !ok || isDir != (v.Format == "subvol") {
		return storage.Info{}, false
	}
	i := storage.Info{Name: name, Format: v.Format, VMID: v.VMID, Used: stat.Blocks * 512, Created: stat.Ctim.Sec}
	if isDir {
		return i, true
	}
	if v.Format == "raw" && stat.Mode&syscall.S_IFMT == syscall.S_IFREG { // it has no head
		i.Size = stat.Size
		return i, true
	}
	// An image whose head cannot be read is there all the same, and listed so
	// that somebody sees it.
	head, err := image.Read(path, v.Format)
	if v.Format == "qcow2" && errors.Is(err, image.ErrFormat) {
		i.Format, i.Size = "invalid", stat.Size
		return i, true
	}
	i.Size, i.Parent = head.Size, head.Backing
	base := head.Backing
	if stateForm.MatchString(base) {
		found, _ := layoutIn(dir, v).Read() // what cannot be read stands on nothing known
		base = found.Base
	}
	if m := besideBase.FindStringSubmatch(base); m != nil {
		i.Name = m[1] + "/" + m[2] + "/" + name
	}
	return i, true
}

// Locate finds the volume that a file is.
func (p Plugin) Locate(c *storage.Config, path string) (storage.Volume, bool) {
	for _, content := range storage.ContentTypes {
		dir, err := c.Subdir(content)
		if err != nil {
			continue
		}
		rest, below := strings.CutPrefix(path, dir+"/")
		if !below {
			continue
		}
		name := content + "/" + rest
		if content == storage.Images {
			i, ok := p.imageInfo(filepath.Dir(path), rest)
			if !ok {
				continue
			}
			name = i.Name
		}
		if v, err := storage.ParseFile(name); err == nil {
			return v, true
		}
	}
	return storage.Volume{}, false
}
