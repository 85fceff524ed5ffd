package main

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/cfs/database"
	"etcpve/cfs/tree"
)

// advise adds what to do to an error that a new user may meet at the first start
// and that does not tell by itself.
func advise(err error) error {
	var advice string
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EROFS):
		advice = "the database needs a writable directory: remount it read-write, or choose another one with --db"
	case errors.Is(err, tree.ErrNoSpace), strings.Contains(err.Error(), unix.ENOSPC.Error()), strings.Contains(err.Error(), "database or disk is full"):
		advice = "make room on that disk and start pmxcfs again; nothing is lost"
	case strings.Contains(err.Error(), "file is not a database"):
		advice = "nothing was changed; restore a backup with 'pvecm restore FILE', or move the database away to start with an empty one"
	case errors.Is(err, database.ErrDamaged), errors.Is(err, database.ErrLost):
		advice = "nothing was changed. Put the moved or deleted files back, or restore a backup with 'pvecm restore FILE', or run 'pmxcfs --recover', which keeps a copy of these files, lists what is lost, and continues with the intact data or with the other nodes' copy"
	case strings.Contains(err.Error(), "/dev/fuse"):
		advice = "load the kernel module with 'modprobe fuse', or allow /dev/fuse in this container"
	default:
		return err
	}
	return fmt.Errorf("%w: %s", err, advice)
}
