package blocks_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"etcpve/agents/replication/blocks"
)

// thinDevice returns a block device of 16 MiB that has room for 1 MiB, of which its first block is allocated.
func thinDevice(t *testing.T) string {
	dir := t.TempDir()
	if exec.Command("losetup", "--find").Run() != nil || unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m") != nil {
		t.Skip("needs root and loop devices")
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	image := filepath.Join(dir, "image")
	if err := errors.Join(os.WriteFile(image, make([]byte, block), 0o600), os.Truncate(image, 16<<20)); err != nil {
		t.Fatal(err)
	}
	device := strings.TrimSpace(string(must(exec.Command("losetup", "--find", "--show", image).Output())))
	t.Cleanup(func() { _ = exec.Command("losetup", "--detach", device).Run() })
	return device
}

func TestAWriteThatFailsInTheBackgroundIsReported(t *testing.T) {
	f, data := must(blocks.OpenFile(thinDevice(t), true)), bytes.Repeat([]byte{1}, 4<<20)
	_, err := f.WriteAt(data, 4<<20)
	for i := 0; i < 2000 && err == nil; i++ { // these have room, so the last sync succeeds
		_, err = f.WriteAt(data[:block], 0)
	}
	if errors.Join(err, f.Close()) == nil {
		t.Error("4 MiB went to a device that has room for 1 MiB, and no call failed")
	}
}
