package image

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// A backup checks the images of a running VM.
func TestAnImageThatGrowsIsNotTruncated(t *testing.T) {
	if _, err := exec.LookPath("qemu-img"); err != nil {
		t.Skip(err)
	}
	for _, format := range []string{"qcow2", "vmdk"} {
		path := filepath.Join(t.TempDir(), "disk")
		if out, err := exec.Command("qemu-img", "create", "-f", format, path, "8G").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		writer := exec.CommandContext(t.Context(), "qemu-img", "bench", "-f", format, "-t", "unsafe", "-w", "--pattern=1", "-c", "500", "-d", "1", "-S", "16M", "--flush-interval=1", path)
		ended := make(chan error, 1)
		go func() { ended <- writer.Run() }()
		var damage error
		for len(ended) == 0 && damage == nil {
			damage = CheckComplete(path, format, nil)
		}
		if err := <-ended; err != nil || damage != nil {
			t.Errorf("%s: the writer gave %v and the check %v, want no error", format, err, damage)
		}
	}
}
