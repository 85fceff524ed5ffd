package filerestore

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"
)

// A Disk of a VM's backup can be read at any place, by several goroutines at a time.
type Disk struct {
	Name    string // drive-scsi0
	Size    int64
	Content io.ReaderAt
}

// An Opener opens the disks of a backup until done is called.
type Opener func(context.Context) (disks []Disk, done func(), err error)

// A Looker lets something that is not the node's kernel look at the disks of VMs.
type Looker interface {
	// Unpack finds the disks in an archive of the format vma.
	Unpack(ctx context.Context, file string) (disks []Disk, done func(), err error)

	// Ask has a question answered about the disks of a backup, which are opened by the first one:
	// "list" gives lines about what is in a directory, and "pack" a tar of what is there. Both
	// end with a line "end". Stop says whether all of the answer was read, up to that.
	Ask(ctx context.Context, backup string, open Opener, question, path string) (answer io.Reader, stop func(whole bool), err error)
}

// machine is a VM's backup. Each file system is as DISK/part/NUMBER, as DISK/raw if it has the
// disk for itself, or as DISK/lvm/GROUP/VOLUME.
type machine struct {
	*Index
	key    string
	ending string // that names of disks have here, and not for whoever looks at them
	open   Opener

	lock func(context.Context) (io.Closer, error) // keeps the backup during one question; it may be nil
}

// disks returns the backup of a VM that has a name.
func (x *Index) disks(name, key, ending string, open Opener) (machine, error) {
	if x.Disks == nil {
		return machine{}, fmt.Errorf("'%s' has disks, and restoring files from disks is not available on this node", name)
	}
	return machine{Index: x, key: key, ending: ending, open: open}, nil
}

// ask has a question about a path answered. Read returns when it has had all but the last line.
func (m machine) ask(ctx context.Context, question, name string, read func(answer *bufio.Reader) error) error {
	disk, rest, deeper := strings.Cut(strings.Trim(name, "/"), "/")
	name = strings.TrimSuffix(disk, m.ending)
	if deeper {
		name += "/" + rest
	}
	if m.lock != nil {
		locked, err := m.lock(ctx)
		if err != nil {
			return err
		}
		defer locked.Close()
	}
	from, stop, err := m.Disks.Ask(ctx, m.key, m.open, question, name)
	if err != nil {
		return err
	}
	whole := false
	defer func() { stop(whole) }()
	answer := bufio.NewReader(from)
	if err := read(answer); err != nil {
		return err
	}
	last, err := answer.ReadString('\n')
	if whole = last == "end\n"; !whole {
		return fmt.Errorf("the helper VM that reads the disks has ended early: %w", err)
	}
	return nil
}

// here is what a path of the answers is called in the backup.
func (m machine) here(name string) string {
	name = path.Clean("/" + name)
	if name == "/" {
		return name
	}
	disk, rest, deeper := strings.Cut(name[1:], "/")
	if name = "/" + disk + m.ending; deeper {
		name += "/" + rest
	}
	return name
}

// checkDisk refuses a path that does not begin with one of the disks.
func (m machine) checkDisk(ctx context.Context, name string) error {
	disk, _ := split(name)
	if disk == "" {
		return nil
	}
	disks, err := m.List(ctx, "/")
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(disks, func(e Entry) bool { return e.Path == "/"+disk }) {
		return errOutside(name, disks)
	}
	return nil
}

func (m machine) List(ctx context.Context, dir string) ([]Entry, error) {
	dir = path.Clean("/" + dir)
	if err := m.checkDisk(ctx, dir); err != nil {
		return nil, err
	}
	return m.list(ctx, m.key+"\x00"+dir, dir, func(ctx context.Context) (map[string][]Entry, error) {
		all := directories{}
		return all, m.ask(ctx, "list", dir, func(answer *bufio.Reader) error {
			for {
				if next, _ := answer.Peek(4); string(next) == "end\n" {
					return nil
				}
				line, err := answer.ReadString('\n')
				if err != nil {
					return err
				}
				if e, ok := parseLine(strings.TrimSuffix(line, "\n")); ok {
					e.Path = m.here(e.Path)
					all.add(e)
				}
			}
		})
	})
}

// parseLine reads mode, size, time and path of a file.
func parseLine(line string) (e Entry, ok bool) {
	var mode, size, modified int64
	about, name, ok := strings.Cut(line, " ./")
	if _, err := fmt.Sscanf(about, "%x %d %d", &mode, &size, &modified); err != nil || !ok {
		return e, false // the rest of a name with a line's end
	}
	kind := map[int64]byte{0o04: tar.TypeDir, 0o10: tar.TypeReg, 0o12: tar.TypeSymlink, 0o06: tar.TypeBlock, 0o02: tar.TypeChar, 0o01: tar.TypeFifo}[mode>>12]
	return entry(name, &tar.Header{Typeflag: kind, Size: size, ModTime: time.Unix(modified, 0)}), true
}

// Each has what is at the first path: files that are linked from elsewhere are in there.
func (m machine) Each(ctx context.Context, paths []string, do visit) error {
	if err := m.checkDisk(ctx, paths[0]); err != nil {
		return err
	}
	return m.ask(ctx, "pack", paths[0], func(answer *bufio.Reader) error {
		enough := false
		return each(ctx, tar.NewReader(answer), func(name string, h *tar.Header, content io.Reader) error {
			if enough {
				return nil
			}
			if h.Typeflag == tar.TypeLink {
				h.Linkname = m.here(h.Linkname)
			}
			err := do(m.here(name), h, content)
			if enough = errors.Is(err, errEnough); enough {
				return nil
			}
			return err
		})
	})
}
