package host

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// IsDying reports whether p has been killed or has called exit. It will never run again, but it stays in
// the process table while one of its threads waits for a file system that hangs.
func (fs ProcFS) IsDying(p Process) bool {
	const flagsField, exiting = 6, 0x4 // counted from the state; PF_EXITING
	stat, _ := os.ReadFile(fs.path(p.PID, "stat"))
	_, afterName, _ := strings.CutLast(string(stat), ")")
	if fields := strings.Fields(afterName); len(fields) > flagsField {
		if flags, _ := strconv.ParseUint(fields[flagsField], 10, 64); flags&exiting != 0 {
			return true
		}
	}
	status, _ := os.ReadFile(fs.path(p.PID, "status"))
	_, line, _ := strings.Cut(string(status), "\nSigPnd:")
	var pending uint64
	_, _ = fmt.Sscanf(strings.TrimSpace(line), "%x", &pending) // a process that is gone has none
	return pending&(1<<(unix.SIGKILL-1)) != 0
}

// releaseTimeout bounds the release of a lock that is on a hung file system itself.
const releaseTimeout = time.Second

// ReleaseBeforeExit closes the sockets, pipes and locked files of this process, which must exit at once.
// The kernel would close them only when the last thread has ended, and one that waits for a hung file
// system does not end. The descriptors stay taken, and every use of them fails.
func ReleaseBeforeExit() {
	unusable, err := unix.Open(os.DevNull, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	entries, _ := os.ReadDir("/proc/self/fd") // without the list, the exit has to do it
	var closing sync.WaitGroup
	for _, e := range entries {
		fd, _ := strconv.Atoi(e.Name())
		target, _ := os.Readlink("/proc/self/fd/" + e.Name())
		info, _ := os.ReadFile("/proc/self/fdinfo/" + e.Name())
		isAwaited := strings.HasPrefix(target, "socket:") || strings.HasPrefix(target, "pipe:") || strings.Contains(string(info), "\nlock:")
		if isAwaited && fd > unix.Stderr {
			closing.Go(func() { _ = unix.Dup3(unusable, fd, unix.O_CLOEXEC) })
		}
	}
	closed := make(chan struct{})
	go func() { closing.Wait(); close(closed) }()
	select {
	case <-closed:
	case <-time.After(releaseTimeout):
	}
}
