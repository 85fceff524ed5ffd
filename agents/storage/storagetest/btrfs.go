package storagetest

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Btrfs makes a Btrfs file system in a file, and returns where it is mounted until the end of
// the test.
func Btrfs(t testing.TB) (path string) {
	t.Helper()
	for _, program := range []string{"mkfs.btrfs", "btrfs", "qemu-img"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	if os.Getuid() != 0 {
		t.Skip("mounting needs root")
	}
	root := t.TempDir()
	file, path := filepath.Join(root, "disk"), filepath.Join(root, "mnt")
	if err := os.Mkdir(path, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(file, 256<<20); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.btrfs", "-q", file).CombinedOutput(); err != nil {
		t.Fatalf("mkfs.btrfs: %v: %s", err, out)
	}
	if out, err := exec.Command("mount", "-o", "loop", file, path).CombinedOutput(); err != nil {
		if known, _ := os.ReadFile("/proc/filesystems"); !bytes.Contains(known, []byte("btrfs")) {
			t.Skipf("Btrfs is not on this machine: %s", out)
		}
		t.Fatalf("mount: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", path).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return path
}
