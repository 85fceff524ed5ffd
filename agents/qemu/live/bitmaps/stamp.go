package bitmaps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
)

// A Stamp is the replica.Stamp of an image file and of all its backing files. Any later write to one
// of them changes it. It is "" for a disk of which that cannot be promised.
type Stamp string

// timedFileSystems change a file's ctime with each write, also through a new mapping, and only this
// kernel writes to them. Network file systems cache times, and tmpfs misses writes through a mapping.
var timedFileSystems = []int64{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}

// imageFiles are the paths of an image and of its backing files, top down.
type imageFiles []string

// filesOf returns the files of a volume, or nil unless all are raw or qcow2 images on timedFileSystems.
func filesOf(ctx context.Context, c storage.Catalog, volume string, b storage.Blockdev) imageFiles {
	isPlain := func(format string) bool { return format == "raw" || format == "qcow2" }
	if b.Node["driver"] != "file" || b.Path == "" || !isPlain(b.Format) {
		return nil
	}
	files := imageFiles{b.Path}
	for _, d := range b.Dependencies {
		if !d.Backing || d.Device || d.Socket || !isPlain(d.Format) {
			return nil
		}
		files = append(files, d.Path)
	}
	isElsewhere := func(path string) bool {
		var fs unix.Statfs_t
		return unix.Statfs(path, &fs) != nil || !slices.Contains(timedFileSystems, fs.Type)
	}
	isTimed, err := storage.Inspect(ctx, c, volume, func(context.Context) (bool, error) { return !slices.ContainsFunc(files, isElsewhere), nil })
	if err != nil || !isTimed {
		return nil
	}
	return files
}

// stamp returns the stamp of the files once the clock has passed their times. Before that, another
// write could get the same times. It does not notice a write that is still under way.
func (files imageFiles) stamp(ctx context.Context) (all Stamp) {
	for _, path := range files {
		one := replica.StampOf(path)
		var fs unix.Statfs_t // its ID tells a Btrfs subvolume from its snapshots, which have the same inodes
		if one == "" || unix.Statfs(path, &fs) != nil || awaitLaterTime(ctx, path) != nil {
			return ""
		}
		all += Stamp(fmt.Sprintf("%s %x;", one, fs.Fsid.Val))
	}
	return all
}

// closedStamp is stamp for files that no program has open for writing. They are synced.
func (files imageFiles) closedStamp(ctx context.Context) Stamp {
	stamp := files.stamp(ctx)
	for _, path := range files {
		// With no writer left, all writes that the stamp covers are complete, and no mapping can hide new ones.
		if isOpen, err := isOpenForWriting(path); err != nil || isOpen || syncFile(path) != nil {
			return ""
		}
	}
	return stamp
}

func changeTime(path string) (time.Time, error) {
	var s unix.Stat_t
	err := unix.Stat(path, &s)
	return time.Unix(s.Ctim.Unix()), err
}

// awaitLaterTime waits until a write would give a file a later ctime than it has.
func awaitLaterTime(ctx context.Context, path string) error {
	changed, err := changeTime(path)
	if err != nil {
		return err
	}
	if changed.Nanosecond() == 0 { // ext4 with small inodes stores whole seconds
		changed = changed.Add(time.Second)
	}
	for {
		var tick unix.Timespec // the clock of file times
		if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &tick); err != nil {
			return err
		}
		ahead := changed.Sub(time.Unix(tick.Unix()))
		if ahead < 0 {
			return nil
		}
		if ahead > 2*time.Second {
			return errors.New("the clock has been set back")
		}
		if err := wait.Sleep(ctx, max(ahead, time.Millisecond)); err != nil {
			return err
		}
	}
}

// isOpenForWriting reports whether any descriptor, mapping or loop device can write to a file.
// The kernel refuses a read lease exactly then.
func isOpenForWriting(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	if errors.Is(err, unix.EAGAIN) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // a child that is being started may share the descriptor
	return false, err
}

// areOpenSince reports whether a QEMU that was started at some time has these very files: it
// writes to the image, which was thus not replaced, and no backing file has changed under it.
func (files imageFiles) areOpenSince(start time.Time) bool {
	if len(files) == 0 {
		return false
	}
	for _, path := range files[1:] {
		if changed, err := changeTime(path); err != nil || !changed.Before(start) {
			return false
		}
	}
	isOpen, err := isOpenForWriting(files[0])
	return err == nil && isOpen
}
