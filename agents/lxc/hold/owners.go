package hold

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"etcpve/cfs/format/guest"
)

// own has a tree that nobody sees yet show the owners of its files as others.
func (m Mount) own(tree int) error {
	users, err := m.users()
	if err != nil {
		return err
	}
	defer users.Close()
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(users.Fd())}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attr); err != nil {
		return fmt.Errorf("idmap: the file system does not support ID-mapped mounts: %w", err)
	}
	return nil
}

// users makes a user namespace with the map of a mount: the kernel takes a map only in that
// form.
func (m Mount) users() (*os.File, error) {
	attributes := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER}
	mapIDs(attributes, m.Owners)
	users, err := newNamespace("user", attributes)
	if err != nil {
		return nil, fmt.Errorf("idmap: %w", err)
	}
	return users, nil
}

// newNamespace returns a namespace of a process that lives only to create it.
func newNamespace(kind string, attributes *syscall.SysProcAttr) (*os.File, error) {
	waits := exec.Command("cat") // for the end of its input
	waits.SysProcAttr, waits.Dir = attributes, "/"
	input, err := waits.StdinPipe()
	if err == nil {
		err = waits.Start()
	}
	if err != nil {
		return nil, err
	}
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/%s", waits.Process.Pid, kind))
	_ = input.Close() // it ends for that, whatever it says
	_ = waits.Wait()
	return namespace, err
}

// mapIDs gives the user namespace of a process its map.
func mapIDs(of *syscall.SysProcAttr, maps []guest.IDMap) {
	for _, m := range maps {
		to := &of.UidMappings
		if m.Kind == "g" {
			to = &of.GidMappings
		}
		*to = append(*to, syscall.SysProcIDMap{ContainerID: int(m.Container), HostID: int(m.Host), Size: int(m.Count)})
	}
}
