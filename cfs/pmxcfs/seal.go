package main

import (
	"log/slog"
	"os"

	"golang.org/x/sys/unix"
)

// immutable is the flag that "chattr +i" sets.
const immutable = 0x10

// seal keeps everybody from writing into the directory below the mount while there is no
// mount: it would seem to be saved, be seen by nobody, and be in the way of the next
// start. It can still be mounted on, by any version. A file system without such a flag
// is left as it is.
func seal(dir string, log *slog.Logger) {
	f, err := os.Open(dir)
	if err == nil {
		defer f.Close()
		var flags uint32
		if flags, err = unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS); err == nil && flags&immutable == 0 {
			err = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags|immutable))
		}
	}
	if err != nil {
		log.Debug("cannot protect the mount point: writes to the directory succeed while it is not mounted", "path", dir, "err", err)
	}
}
