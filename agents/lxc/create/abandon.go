package create

import (
	"cmp"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"etcpve/agents/lxc/inside"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// newDisks are the open file systems that a task has just made on volumes of their own.
type newDisks []*os.File

// openNewDisks is called before anything is unpacked. Asked are the settings as they were before
// the volumes were made.
func (w work) openNewDisks(root *inside.Root, asked, made *guest.Section) (disks newDisks) {
	if w.reusesVolumes(asked) { // a path might lead to a file system that is not ours
		return nil
	}
	var around unix.Stat_t
	if unix.Stat(filepath.Dir(w.dir), &around) != nil {
		return nil
	}
	volumes := guest.Volumes(layout.LXC, w.filledVolumes(made))
	for _, v := range volumes {
		path, err := w.Catalog.Path(v.Volume)
		if info, statErr := os.Stat(path); err != nil || statErr != nil || info.IsDir() { // on a file system of the node
			return nil
		}
	}
	for _, v := range volumes {
		f, err := root.Directory(cmp.Or(v.Options["mp"], "/"))
		if err != nil {
			continue
		}
		var st unix.Stat_t
		if unix.Fstat(int(f.Fd()), &st) != nil || st.Dev == around.Dev { // never the node's own
			_ = f.Close()
			continue
		}
		disks = append(disks, f)
	}
	return disks
}

// close ends the use of the disks. With abandon, what has not been written to them is dropped: they
// are about to be deleted, and unmounting would first wait for gigabytes of it.
func (disks newDisks) close(abandon bool) {
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	for _, f := range disks {
		if abandon {
			_ = unix.IoctlSetPointerInt(int(f.Fd()), shutdown, withoutFlush) // else unmounting takes longer
		}
		_ = f.Close() // nothing was written through it
	}
}
