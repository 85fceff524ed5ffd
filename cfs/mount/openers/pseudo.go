package openers

import (
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// pseudoMounts returns the IDs of the kernel's own mounts for epoll and event descriptors, sockets, pipes,
// pidfds and memory files. No mount table lists them, and their inode numbers are as small as the tree's.
var pseudoMounts = sync.OnceValue(func() map[uint64]bool {
	mounts := map[uint64]bool{}
	note := func(fd int, err error) {
		if err != nil {
			return // no program has such a descriptor on this kernel
		}
		defer unix.Close(fd)
		text, _ := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(fd)) // without /proc, no holder is found at all
		if info, ok := parse(text); ok {
			mounts[info.mount] = true
		}
	}
	note(unix.Eventfd(0, unix.EFD_CLOEXEC))
	note(unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
	note(unix.PidfdOpen(os.Getpid(), 0))
	note(unix.MemfdCreate("probe", unix.MFD_CLOEXEC))
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err == nil {
		note(pipe[0], nil)
		note(pipe[1], nil)
	}
	return mounts
})
