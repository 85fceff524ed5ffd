package reserve

import (
	"errors"
	"os"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestWritersTogetherLeaveTheReserve(t *testing.T) {
	const size, piece = 64 << 20, 32 << 10
	dir := t.TempDir()
	if err := unix.Mount("small", dir, "tmpfs", 0, "size=64m"); err != nil {
		t.Skip("needs root: ", err)
	}
	defer func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }()
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			f, err := os.CreateTemp(dir, "")
			if err != nil {
				t.Error(err)
				return
			}
			defer f.Close()
			for w := (&Writer{File: f}); err == nil; {
				_, err = w.Write(make([]byte, piece))
			}
			if !errors.Is(err, unix.ENOSPC) {
				t.Errorf("got %v, want ENOSPC", err)
			}
		})
	}
	all.Wait()
	var fs unix.Statfs_t
	err := unix.Statfs(dir, &fs)
	if _, free := Space(&fs); err != nil || free < Of(size)/2 || free > Of(size)+piece {
		t.Errorf("%d KiB are free (%v), want about %d", free>>10, err, Of(size)>>10)
	}
}
