package loop

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestAFileOfAShareHasOneDeviceWithoutACache takes the file system of the test for a share.
func TestAFileOfAShareHasOneDeviceWithoutACache(t *testing.T) {
	var fs unix.Statfs_t
	if err := unix.Statfs("/var/tmp", &fs); err != nil {
		t.Fatal(err)
	}
	defer func(real []uint32) { shares = real }(shares)
	shares = []uint32{uint32(fs.Type)}
	checkOneDirectDevice(t, Mount)
}

func TestAFileThatIsReadOnceHasOneDeviceWithoutACache(t *testing.T) {
	checkOneDirectDevice(t, MountDirect)
}

func checkOneDirectDevice(t *testing.T, mount func(ctx context.Context, source, dir string, options ...string) error) {
	if err := unix.Access("/dev/loop-control", unix.W_OK); err != nil {
		t.Skip(err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("/var/tmp", "loop-") // which is on a disk
	must(err)
	defer os.RemoveAll(dir)
	image := filepath.Join(dir, "image")
	must(exec.Command("mkfs.ext4", "-q", "-O", "mmp", image, "16M").Run())

	places := []string{t.TempDir(), t.TempDir()}
	for _, at := range places {
		must(mount(t.Context(), image, at, "noatime"))
		defer unix.Unmount(at, unix.MNT_DETACH)
	}
	out, err := exec.Command("losetup", "--noheadings", "--raw", "--output", "DIO,AUTOCLEAR", "--associated", image).Output()
	if got := strings.TrimSpace(string(out)); got != "1 1" || err != nil {
		t.Errorf("devices, by whether they are direct and go by themselves: %q, %v", got, err)
	}
	for _, at := range places {
		must(unix.Unmount(at, 0))
		must(os.Remove(at)) // which also unmounts the copies in namespaces that other tests have made meanwhile
	}
	for end := time.Now().Add(time.Minute); Has(image); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the device stays")
		}
	}
}
