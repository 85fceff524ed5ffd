package inside

import (
	"os"
	"strconv"

	"etcpve/cfs/layout/pvefs"

	"golang.org/x/sys/unix"
)

// In calls do with the directory of a path and the last name in it, for system calls
// that end in "at". They must not follow that name.
func (r *Root) In(name string, do func(dir int, last string) error) error {
	dir, last, err := r.parent(name)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	return do(dir, last)
}

// Clear removes whatever is at a path, with all that is below it.
func (r *Root) Clear(name string) error {
	err := r.In(name, func(dir int, last string) error {
		return os.RemoveAll("/proc/self/fd/" + strconv.Itoa(dir) + "/" + last)
	})
	return pvefs.IgnoreMissing(err)
}

// Path returns where a program of the node finds the directory that a path leads to.
// It is good for a mount, for nothing in the root can turn it elsewhere.
func (r *Root) Path(name string) (string, error) {
	fd, err := r.at(name, unix.O_DIRECTORY)
	if err != nil {
		return "", err
	}
	defer unix.Close(fd)
	return os.Readlink("/proc/self/fd/" + strconv.Itoa(fd))
}
