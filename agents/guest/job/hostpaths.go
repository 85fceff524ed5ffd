package job

import (
	"fmt"
	"path/filepath"

	"etcpve/cfs/format/guest"
)

// CheckRootOnStorage refuses a container whose root is a directory or device of the node. No
// snapshot holds such a root, and a clone would share it. The action completes "cannot".
func (j Job) CheckRootOnStorage(s *guest.Section, action string) error {
	for _, v := range j.hostPaths(s) {
		if v.Key == "rootfs" {
			return fmt.Errorf("cannot %s %s: rootfs '%s' is a path on the node, not a volume on a storage; "+
				"to move it to a storage, back the container up and restore it with --rootfs STORAGE:SIZE", action, j.Name(), v.Volume)
		}
	}
	return nil
}

// LogHostPaths tells what happens to each bind mount and each disk that is passed through.
func (j Job) LogHostPaths(s *guest.Section, consequence string) {
	for _, v := range j.hostPaths(s) {
		j.Log.Printf("%s: '%s' is a path on the node and %s", v.Key, v.Volume, consequence)
	}
}

func (j Job) hostPaths(s *guest.Section) (all []guest.Volume) {
	for _, v := range guest.Volumes(j.Kind, s) {
		if filepath.IsAbs(v.Volume) && !v.IsCDROM() {
			all = append(all, v)
		}
	}
	return all
}
