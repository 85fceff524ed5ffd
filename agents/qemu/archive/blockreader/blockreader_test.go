package blockreader

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"etcpve/fixtures/await"
)

// TestDiskOfQEMU reads what a real server exports, with a hole in the middle.
func TestDiskOfQEMU(t *testing.T) {
	if _, err := exec.LookPath("qemu-nbd"); err != nil {
		t.Skip(err)
	}
	dir, err := os.MkdirTemp("", "br") // a short path, for the socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	content := make([]byte, 12<<20)
	copy(content, bytes.Repeat([]byte("begin"), 1000))
	copy(content[11<<20:], bytes.Repeat([]byte("end"), 1000))
	file, socket := filepath.Join(dir, "disk"), filepath.Join(dir, "s")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	server := exec.Command("qemu-nbd", "--read-only", "--shared=4", "--persistent", "--detect-zeroes=on", "-f", "raw", "-x", "disk", "-k", socket, file)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	var d *Disk
	await.Until(t, "qemu-nbd to listen", func() (err error) { // its socket exists a moment earlier
		d, err = Open(t.Context(), socket, "disk", 3)
		return err
	})
	defer d.Close()
	got := bytes.Repeat([]byte{1}, len(content))
	if _, err := d.ReadAt(got, 0); err != nil || !bytes.Equal(got, content) || d.Size != int64(len(content)) {
		t.Errorf("%d bytes: %v", d.Size, err)
	}
	total := int64(0)
	if err := d.Areas("base:allocation", func(offset, size int64, _ uint32) { total += size }); err != nil || total != d.Size {
		t.Errorf("areas have %d bytes: %v", total, err)
	}
	if _, err := d.ReadAt(got[:10], d.Size); err == nil {
		t.Error("read behind the end")
	}
	if _, err := d.ReadAt(got[:10], 0); err != nil {
		t.Errorf("after an error: %v", err)
	}
	if _, err := Open(t.Context(), socket, "other", 1); err == nil {
		t.Error("a disk that is not there is opened")
	}
	if err := d.Areas("qemu:dirty-bitmap:none", nil); err == nil {
		t.Error("a context that is not there is told")
	}
}
