package inside

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// OpenToWrite opens the regular file that a path leads to, and creates it if there is none.
// Unlike Write it follows a link, and the file keeps its inode, owner and content.
func (r *Root) OpenToWrite(name string, mode uint32) (*os.File, error) {
	fd, err := r.at(name, 0)
	if errors.Is(err, fs.ErrNotExist) {
		fd, err = unix.Openat2(int(r.dir.Fd()), relative(name), &unix.OpenHow{Mode: uint64(mode),
			Flags: unix.O_CREAT | unix.O_WRONLY | unix.O_NONBLOCK | unix.O_NOCTTY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS})
		if err != nil {
			err = &fs.PathError{Op: "create", Path: name, Err: err}
		}
	}
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, errors.Join(err, fmt.Errorf("%s is not a regular file", name))
	}
	if fd, err = unix.Open("/proc/self/fd/"+strconv.Itoa(fd), unix.O_WRONLY|unix.O_CLOEXEC, 0); err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}
