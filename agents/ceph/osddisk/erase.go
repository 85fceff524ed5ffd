package osddisk

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/cephcluster"
)

// Erase removes what this node has of an OSD that has left the cluster. Its disk is then blank,
// unless other OSDs share it.
//
// It goes by the UUID alone. "ceph-volume lvm zap" would also unmount the directory of the OSD's
// number, which another OSD may have by now.
func (s Store) Erase(ctx context.Context, r Record) error {
	if d := state.OSDDaemon(r.Number); r.Number >= 0 && s.holds(d, r.UUID) {
		if err := s.clearDir(ctx, d); err != nil {
			return err
		}
	} else {
		_ = os.Remove(s.Dir(d)) // only if it is empty, as after a boot or an interrupted attempt
	}
	if _, noLVM := daemon.MissingPrograms()["lvcreate"]; !noLVM {
		if err := s.eraseVolumes(ctx, r); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(s.imagePath(r.UUID)); err != nil {
		return err
	}
	return os.RemoveAll(s.recordPath(r.UUID))
}

func (s Store) eraseVolumes(ctx context.Context, r Record) error {
	if _, err := os.Stat(s.imagePath(r.UUID)); err == nil {
		return nil
	}
	if s.Systemd && r.Number >= 0 {
		if _, err := s.Exec(ctx, "systemctl", "disable", activationUnit(r)); err != nil {
			return err
		}
	}
	release, err := host.Flock(ctx, s.DiskLock)
	if err != nil {
		return err
	}
	defer release()
	return s.removeVolumes(ctx, r.UUID)
}

// clearDir stops the daemon of a number that the monitors have given up or given to a new OSD,
// and removes its directory. That only has copies of what is in the OSD's label, and links.
func (s Store) clearDir(ctx context.Context, d cephcluster.Daemon) error {
	dir := s.Dir(d)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := s.Retire(ctx, d); err != nil {
		return err
	}
	var own, parent unix.Stat_t
	// Each run of ceph-volume mounts another tmpfs.
	for unix.Stat(dir, &own) == nil && unix.Stat(filepath.Dir(dir), &parent) == nil && own.Dev != parent.Dev {
		if _, err := s.Exec(ctx, "umount", dir); err != nil {
			return err
		}
	}
	// The file fsid goes last, so that the next attempt still knows whose directory this is.
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if err == nil && e.Name() != "fsid" {
			err = os.RemoveAll(filepath.Join(dir, e.Name()))
		}
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// removeVolumes removes the logical volumes of an OSD, and Ceph's volume groups that have no others.
func (s Store) removeVolumes(ctx context.Context, uuid string) error {
	all, err := s.volumes(ctx)
	if err != nil {
		return err
	}
	for _, v := range slices.Clone(all) {
		if v.OSD != uuid {
			continue
		}
		if _, err := os.Stat("/dev/mapper/" + v.ID); err == nil {
			if _, err := s.Exec(ctx, "cryptsetup", "close", v.ID); err != nil {
				return err
			}
		}
		if err := zeroLabels(v.path()); err != nil {
			return err
		}
		if _, err := s.Exec(ctx, "lvremove", "--yes", v.Group+"/"+v.Name); err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(other Volume) bool { return other == v })
		if (Disk{Group: v.Group}).isCephGroup() && !slices.ContainsFunc(all, func(other Volume) bool { return other.Group == v.Group }) {
			if err := s.removeGroup(ctx, v.Group); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s Store) removeGroup(ctx context.Context, group string) error {
	physical, err := s.report(ctx, "pvs", "pv_name,vg_name")
	if err != nil {
		return err
	}
	if _, err := s.Exec(ctx, "vgremove", group); err != nil {
		return err
	}
	for _, pv := range physical {
		if pv["vg_name"] == group {
			_, failure := s.Exec(ctx, "pvremove", pv["pv_name"])
			err = errors.Join(err, failure)
		}
	}
	return err
}

// zeroLabels overwrites the places where BlueStore keeps its label: the beginning and, since
// Ceph 19, four places further in. The beginning also has the header of dm-crypt.
func zeroLabels(device string) error {
	f, err := os.OpenFile(device, os.O_WRONLY|syscall.O_EXCL, 0)
	if errors.Is(err, fs.ErrNotExist) { // the volume is not active
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	zeros := make([]byte, 16<<20)
	for _, offset := range []int64{0, 1 << 30, 10 << 30, 100 << 30, 1000 << 30} {
		if err == nil && offset < size {
			_, err = f.WriteAt(zeros[:min(int64(len(zeros)), size-offset)], offset)
		}
	}
	return errors.Join(err, f.Sync())
}
