package create

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"etcpve/agents/guest/job"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// defaultSize is that of a volume whose size nobody states.
const defaultSize = 4 // GiB

// defaultStorage gets the volumes of a container if the request names no storage.
const defaultStorage = "local"

// takeOverVolumes rewrites the root and the mount points in the settings of a backup for the new
// container. Volumes are made anew, as large as they were; bind and device mount points stay. If
// the caller has named a rootfs, only the caller's volumes are made, as on Proxmox VE.
func (w work) takeOverVolumes(ctx context.Context, backup, given *guest.Section) error {
	replaced, err := w.replacedStorages(ctx)
	if err != nil {
		return err
	}
	for _, v := range guest.BackupVolumes(layout.LXC, backup) {
		backup.Delete(v.Key)
		original, _, owned := v.Storage()
		switch place := v.Options["mp"]; {
		case given.Has(v.Key), v.Key == "rootfs" && !owned:
			continue
		case given.Has("rootfs") && v.Included:
			w.Log.Warnf("%s ('%s') is not restored as a mount point, because rootfs was given: its files go into the volume above it", v.Key, place)
			continue
		case given.Has("rootfs"):
			w.Log.Warnf("%s ('%s') is not restored, because rootfs was given", v.Key, place)
			continue
		case !owned:
			w.Log.Printf("%s ('%s') mounts %s of this node again; the backup does not contain its files", v.Key, place, v.Volume.Volume)
			backup.Set(v.Key, v.String())
			continue
		case !v.Included:
			w.Log.Printf("%s ('%s') is restored empty: the backup does not contain its files", v.Key, place)
		}
		bytes, ok := schema.ParseSize(v.Options["size"])
		if !ok && v.Included {
			return fmt.Errorf("the backup does not record the size of %s: give the size with the option rootfs, such as local:8", v.Key)
		}
		if !ok {
			bytes = defaultSize << 30
		}
		v.Volume.Volume = w.restoreStorage(cmp.Or(replaced[v.Key], replaced["rootfs"]), original) + ":" + strconv.FormatFloat(float64(bytes)/(1<<30), 'f', -1, 64)
		delete(v.Options, "size")
		backup.Set(v.Key, v.String())
	}
	return nil
}

// containedVolumes returns the volumes whose files a backup with some settings has.
func containedVolumes(archived *guest.Section) (contained []guest.Volume) {
	for _, v := range guest.BackupVolumes(layout.LXC, archived) {
		if v.Included {
			contained = append(contained, v.Volume)
		}
	}
	return contained
}

// removeBackupDefaults takes the key backup out of the restored lines that had it only in the backup. Their
// volumes are new, so they are backed up without it.
func (w work) removeBackupDefaults(restored, archived *guest.Section) {
	isGiven := func(v guest.Volume) bool { return w.Text(v.Key) != "" }
	guest.RemoveBackupKeys(restored, slices.DeleteFunc(guest.BackupDefaults(layout.LXC, archived), isGiven))
}

// replacedStorages returns the storages of the container that a restore replaces, by the keys of its volumes.
func (w work) replacedStorages(ctx context.Context) (map[string]string, error) {
	if !w.Bool("force") {
		return nil, nil
	}
	files := w.Files
	files.Node = cmp.Or(w.DeadNode(), w.Node)
	c, err := files.Load(ctx, w.VMID)
	if err != nil {
		return nil, job.Gone(err)
	}
	storages := map[string]string{}
	for _, v := range guest.Volumes(layout.LXC, c.Main) {
		if id, _, ok := v.Storage(); ok {
			storages[v.Key] = id
		}
	}
	return storages, nil
}

// restoreStorage is where a restored volume goes: to the storage that was named, else to the first that
// can hold containers of the replaced volume's, local, and the volume's original one.
func (w work) restoreStorage(replaced, original string) string {
	holdsContainers := func(id string) bool {
		s, _, err := w.Catalog.Find(id)
		return err == nil && s.Keeps(storage.Rootdir) == nil
	}
	for _, id := range []string{replaced, defaultStorage, original} {
		if w.Text("storage") == "" && holdsContainers(id) {
			return id
		}
	}
	return cmp.Or(w.Text("storage"), defaultStorage)
}

// filledVolumes returns the settings without the mount points that nothing is unpacked into: paths
// of the node, and those of a backup that does not contain their files.
func (w work) filledVolumes(s *guest.Section) *guest.Section {
	filled := s.Clone()
	for _, v := range guest.BackupVolumes(layout.LXC, s) {
		if _, _, owned := v.Storage(); !v.Included && (!owned || w.Text(v.Key) == "") {
			filled.Delete(v.Key)
		}
	}
	return filled
}

// reusesVolumes reports whether files are unpacked into a volume or directory that exists already.
func (w work) reusesVolumes(s *guest.Section) bool {
	return slices.ContainsFunc(guest.Volumes(layout.LXC, w.filledVolumes(s)), func(v guest.Volume) bool {
		_, _, fresh := guest.NewVolume(v.Volume)
		return !fresh
	})
}
