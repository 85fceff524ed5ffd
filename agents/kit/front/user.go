package front

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"etcpve/agents/kit/host"
)

// userName is the user and the group of the front.
const userName = "www-data"

// account returns the IDs of the front's user, or those that Debian gives it.
func account() (uid, gid int) {
	uid, gid, err := host.LookUpUser(userName)
	if err != nil || uid == 0 || gid == 0 {
		return 33, 33
	}
	return uid, gid
}

// makeDir makes the directory of the sockets.
func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil || os.Geteuid() != 0 {
		return err
	}
	_, gid := account()
	return errors.Join(os.Chown(dir, 0, gid), os.Chmod(dir, 0o750))
}

// DropRoot makes a process of root the front's user, without any capability. It returns the path by
// which the process reaches dir, the directory of the sockets, whose parents may be closed to that user.
func DropRoot(dir string) (reachable string, err error) {
	if os.Geteuid() != 0 {
		return dir, nil
	}
	uid, gid := account()
	for _, step := range []func() error{
		func() error { return makeDir(dir) },
		func() error { return os.Chdir(dir) },
		func() error { return syscall.Setgroups(nil) },
		func() error { return syscall.Setgid(gid) },
		func() error { return syscall.Setuid(uid) },
	} {
		if err := step(); err != nil {
			return "", fmt.Errorf("cannot become user %s: %w", userName, err)
		}
	}
	return ".", nil
}
