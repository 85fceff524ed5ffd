// Package template unpacks a template, a backup or an OCI image into a container's root.
//
// Owners are shifted by the container's ID maps. Permissions, extended attributes, ACLs, file flags,
// project IDs and holes are kept. Archive and root are untrusted, so package inside resolves every
// path.
package template

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/lxc/inside"
	"etcpve/agents/storage/datastore/pxar"
	"etcpve/cfs/format/guest"
)

// A Target is the root that an archive is unpacked into.
type Target struct {
	Root     *inside.Root
	Maps     []guest.IDMap // none for a privileged container
	AnyInit  bool          // its configuration names the first program, which is looked for at the start
	Limit    int64         // bytes of content per second; 0 for none
	Keep     bool          // files that exist already are not overwritten
	Projects bool          // project IDs are set; they decide which of the node's quotas a file counts for
	Skipped  func(error)   // if set, learns of members that cannot be made, and the others are unpacked

	dirs     []directory     // whose times are set when nothing comes into them any more
	flagged  []flagged       // whose flags Finish sets
	leftOut  map[string]bool // names that hard links cannot lead to
	ofImage  map[string]bool // what lower layers have made; nil if the volumes had no files before
	losses   []loss
	parent   *os.File // the directory of the last member, which the next one mostly shares
	parentAt string
	buffer   []byte
	pacer    io.Writer
}

type directory struct {
	name string
	time unix.Timespec
}

// A member is one entry of an archive.
type member struct {
	*tar.Header
	name     string // below the root, without a slash in front
	uid, gid int    // the node's
}

// Files are those of an archive, one after the other, as [tar.Reader] has them.
type Files interface {
	Next() (*tar.Header, error)
	io.Reader
}

// besideFiles are the members of a backup that are no files of the container.
var besideFiles = []string{settingsMember, firewallMember, pxar.NotesFile, pxar.GivenFile}

// Unpack unpacks the files of an archive, but for what is below /dev, which would be covered.
func (t *Target) Unpack(ctx context.Context, from Files) error {
	var notes pxar.Notes
	files := 0
	err := t.each(ctx, from, func(m member) (err error) {
		files++
		if m.name == pxar.NotesFile && files == 3 { // a later member of this name is a file of the container
			notes, err = pxar.ReadNotes(from)
		}
		if slices.Contains(besideFiles, m.name) {
			return err
		}
		maps.Copy(m.PAXRecords, notes.Of(m.name))
		return t.put(ctx, m, from)
	})
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return compressed.TruncatedError{Cause: err}
	case err != nil:
		return err
	case files == 0:
		return errors.New("the archive is empty")
	}
	return t.setDirectoryTimes(ctx)
}

// each reads an archive to its end.
func (t *Target) each(ctx context.Context, archive Files, do func(m member) error) error {
	defer t.forgetParent()
	if t.Limit > 0 {
		t.pacer = tunnel.Paced(ctx, io.Discard, t.Limit)
	}
	for {
		h, err := archive.Next()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == io.EOF:
			return nil
		case err == errNoTar:
			return err
		case err != nil:
			return fmt.Errorf("read the archive: %w", err)
		}
		m := member{Header: h, name: clean(h.Name)}
		if strings.HasPrefix(m.name, "dev/") {
			continue
		}
		if m.uid, err = t.owner("u", h.Uid); err == nil {
			m.gid, err = t.owner("g", h.Gid)
		}
		if err == nil {
			err = do(m)
		}
		if err == nil {
			continue
		}
		err = fmt.Errorf("%s: %w", h.Name, err)
		if t.Skipped == nil || ctx.Err() != nil || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) || errors.Is(err, unix.EROFS) {
			return err
		}
		t.Skipped(err)
	}
}

// owner is the node's number of a user or group of the container.
func (t *Target) owner(kind string, id int) (int, error) {
	if len(t.Maps) == 0 && id >= 0 && id <= math.MaxUint32 {
		return id, nil
	}
	for _, m := range t.Maps {
		if m.Kind == kind && uint64(id) >= m.Container && uint64(id) < m.Container+m.Count {
			return int(m.Host + uint64(id) - m.Container), nil
		}
	}
	return 0, fmt.Errorf("it belongs to %sid %d, which is not in the container's ID map", kind, id)
}

// put makes one member in the root. What has its name is replaced, unless both are directories.
func (t *Target) put(ctx context.Context, m member, data Files) error {
	m.name = cmp.Or(m.name, ".")
	switch target := clean(m.Linkname); {
	case m.name == "." && m.Typeflag != tar.TypeDir:
		return errors.New("the archive cannot be unpacked: its top entry '.' is not a directory")
	case m.Typeflag == tar.TypeLink && target == m.name:
		return nil // tar writes this for what it was told to pack twice
	case m.Typeflag == tar.TypeLink && (t.leftOut[target] || strings.HasPrefix(target, "dev/")):
		t.lose(m.name, "hard link skipped, because its target was skipped")
		return nil
	case (m.Typeflag == tar.TypeChar || m.Typeflag == tar.TypeBlock) && !t.mayHaveDevice(m):
		if t.leftOut == nil {
			t.leftOut = map[string]bool{}
		}
		t.leftOut[m.name] = true
		t.lose(m.name, "device node skipped, because the container is unprivileged")
		return nil
	}
	dir, err := t.openParent(m.name)
	if err != nil {
		return err
	}
	err = t.create(ctx, dir, m, data)
	if !errors.Is(err, unix.EEXIST) {
		return err
	}
	if t.Keep {
		t.lose(m.name, "not unpacked, because the volume already has a file of this name")
		return nil
	}
	defer t.forgetParent() // the path to it may have led through what is replaced
	if err := t.Root.Clear(m.name); err != nil {
		return err
	}
	return t.create(ctx, dir, m, data)
}

// openParent returns the directory of a member, and makes it if the archive has not.
func (t *Target) openParent(name string) (fd int, err error) {
	if dir := path.Dir(name); t.parent == nil || t.parentAt != dir {
		t.forgetParent()
		t.parentAt = dir
		if t.parent, err = t.Root.OpenDir(dir); errors.Is(err, os.ErrNotExist) {
			if err = t.Root.MakeDir(dir, 0o755); err == nil {
				t.parent, err = t.Root.OpenDir(dir)
			}
		}
		if err != nil {
			return -1, err
		}
	}
	return int(t.parent.Fd()), nil
}

func (t *Target) forgetParent() {
	if t.parent != nil {
		_ = t.parent.Close() // only a path was open
		t.parent = nil
	}
}

// create makes a member in its directory. It fails with EEXIST before it reads any data.
func (t *Target) create(ctx context.Context, dir int, m member, data Files) (err error) {
	last := path.Base(m.name)
	switch m.Typeflag {
	case tar.TypeReg:
		return t.createFile(ctx, dir, m, data)
	case tar.TypeDir:
		return t.createDirectory(dir, m)
	case tar.TypeLink: // has the owner and the permissions of what it is another name of
		return t.Root.In(m.Linkname, func(from int, name string) error { return unix.Linkat(from, name, dir, last, 0) })
	case tar.TypeSymlink:
		err = unix.Symlinkat(m.Linkname, dir, last)
	case tar.TypeFifo:
		err = unix.Mknodat(dir, last, unix.S_IFIFO|0o600, 0)
	case pxar.Socket:
		err = unix.Mknodat(dir, last, unix.S_IFSOCK|0o600, 0)
	case tar.TypeChar:
		err = unix.Mknodat(dir, last, unix.S_IFCHR|0o600, m.device())
	case tar.TypeBlock:
		err = unix.Mknodat(dir, last, unix.S_IFBLK|0o600, m.device())
	default:
		err = fmt.Errorf("the archive has an entry of the unsupported tar type %q", m.Typeflag)
	}
	if err != nil {
		return err
	}
	return t.setAttributes(entry{dir, last, -1}, m)
}

func (t *Target) createFile(ctx context.Context, dir int, m member, data Files) error {
	last := path.Base(m.name)
	fd, err := unix.Openat(dir, last, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), last)
	t.prepareInode(fd, m)
	if err = t.writeContent(ctx, f, data); err == nil {
		err = t.setAttributes(entry{dir, last, fd}, m)
	}
	return errors.Join(err, f.Close())
}

func (t *Target) createDirectory(dir int, m member) error {
	last := path.Base(m.name)
	err := unix.Mkdirat(dir, last, 0o700)
	existed := err == unix.EEXIST
	if err != nil && !existed {
		return err
	}
	fd, err := unix.Openat(dir, last, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err == unix.ENOTDIR || err == unix.ELOOP {
		return unix.EEXIST
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if existed && !t.Keep {
		removeUserXattrs(fd)
	}
	t.dirs = append(t.dirs, directory{m.name, m.time()})
	t.prepareInode(fd, m)
	return t.setAttributes(entry{dir, last, fd}, m)
}

func (m member) device() int { return int(unix.Mkdev(uint32(m.Devmajor), uint32(m.Devminor))) }

func (m member) time() unix.Timespec {
	return unix.Timespec{Sec: m.ModTime.Unix(), Nsec: int64(m.ModTime.Nanosecond())}
}

// mayHaveDevice reports whether the container could have made a device node itself. An unprivileged
// one can only make the whiteout of overlayfs, which opens nothing.
func (t *Target) mayHaveDevice(m member) bool {
	return len(t.Maps) == 0 || m.Typeflag == tar.TypeChar && m.device() == 0
}

// setDirectoryTimes runs when nothing comes into the directories any more.
func (t *Target) setDirectoryTimes(ctx context.Context) error {
	for _, d := range t.dirs {
		err := t.Root.In(d.name, func(dir int, last string) error {
			return unix.UtimesNanoAt(dir, last, []unix.Timespec{d.time, d.time}, unix.AT_SYMLINK_NOFOLLOW)
		})
		if err = cmp.Or(ctx.Err(), err); err != nil && !isGone(err) {
			return fmt.Errorf("%s: %w", d.name, err)
		}
	}
	t.dirs = nil
	return nil
}

// isGone reports whether a later member has removed or replaced a path.
func isGone(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) }
