package node

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Sync writes what a running container has cached to its volumes. Unlike sync(2) it touches no other
// file system, so a hung storage that the container does not use cannot block it.
func (n Node) Sync(vmid uint32) error {
	r, ok, err := n.records().Load(vmid)
	if err != nil || !ok || r.Init.PID == 0 || !host.Proc.Alive(r.Init) {
		return err
	}
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", r.Init.PID))
	if errors.Is(err, os.ErrNotExist) { // it has just ended
		return nil
	} else if err != nil {
		return err
	}
	defer root.Close()
	for _, v := range guest.Volumes(layout.LXC, r.Section()) {
		if _, _, onStorage := v.Storage(); !onStorage {
			continue
		}
		if e := syncMount(root, "/"+strings.TrimPrefix(v.Options["mp"], "/")); e != nil {
			err = errors.Join(err, fmt.Errorf("%s: syncfs: %w", v.Key, e))
		}
	}
	return err
}

// syncMount does not follow symlinks out of the container, which controls its paths.
func syncMount(root *os.File, path string) error {
	fd, err := unix.Openat2(int(root.Fd()), path, &unix.OpenHow{Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(fd), unix.Close(fd))
}
