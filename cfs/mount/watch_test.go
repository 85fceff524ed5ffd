package mount

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// ownFiles mounts a file system that nobody else has: there are machines on which some
// process lets nobody look into it, and it shares all others. The thread ends with the test.
func ownFiles(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	runtime.LockOSThread()
	err := unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_FS)
	if err == nil {
		err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	}
	if err == nil {
		err = unix.Mount("watched", dir, "tmpfs", 0, "")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// TestFindWatches watches a directory and a file, and asks for them and for others.
func TestFindWatches(t *testing.T) {
	dir := ownFiles(t)
	var s unix.Stat_t
	number := func(path string) uint64 {
		if err := unix.Stat(path, &s); err != nil {
			t.Fatal(err)
		}
		return s.Ino
	}
	n, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(n)
	want := map[uint64]bool{}
	for _, name := range []string{"a", "b", "c", "d"} {
		path := filepath.Join(dir, name)
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		isWatched := name < "c"
		if want[number(path)] = isWatched; !isWatched {
			continue
		}
		if _, err := unix.InotifyAddWatch(n, path, unix.IN_MODIFY); err != nil {
			t.Fatal(err)
		}
	}
	device := s.Dev
	w := findWatches(device)
	for end := time.Now().Add(30 * time.Second); w == nil && time.Now().Before(end); w = findWatches(device) {
		time.Sleep(50 * time.Millisecond) // a busy machine starts processes faster than they are looked into
	}
	if w == nil {
		t.Fatal("a process that has this file system cannot be looked into")
	}
	for inode, isWatched := range want {
		if w.Has(inode) != isWatched {
			t.Errorf("inode %d: %v, want %v", inode, !isWatched, isWatched)
		}
	}
	if !watchedInodes(nil).Has(1) {
		t.Error("a file counts as not watched although the watches are unknown")
	}
	if found := findWatches(unix.Mkdev(0xfff, 0xfffff)); len(found) > 0 { // the next device may be another test's mount
		t.Errorf("a device that does not exist has the watches %v", found)
	}
}

func TestWatchesOnMoreThanAFile(t *testing.T) {
	const device = 0x2f // 0:47
	for text, known := range map[string]bool{
		"pos:\t0\nflags:\t00\nmnt_id:\t15\nino:\t1\n":                              true,
		"inotify wd:1 ino:a sdev:2f mask:2 ignored_mask:0 fhandle-bytes:8 \n":      true,
		"fanotify flags:0 event-flags:0\nfanotify ino:b sdev:2f mflags:0 mask:2\n": true,
		"fanotify mnt_id:1c mflags:0 mask:2 ignored_mask:0\n":                      false,
		"fanotify sdev:2f mflags:0 mask:2 ignored_mask:0\n":                        false,
		"fanotify sdev:30 mflags:0 mask:2 ignored_mask:0\n":                        true,
	} {
		w := watchedInodes{}
		if got := w.add([]byte(text), device); got != known {
			t.Errorf("%q: %v", text, got)
		}
		if len(w) > 1 {
			t.Errorf("%q: %v", text, w)
		}
	}
}

func BenchmarkFindWatches(b *testing.B) {
	for b.Loop() {
		findWatches(1)
	}
}
