package methods

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestANewKernelOrAPackageAsksForAReboot(t *testing.T) {
	before, after := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for _, c := range []struct {
		file   string
		booted time.Time
		want   bool
	}{
		{"boot/vmlinuz-6.12.1", after, false},
		{"boot/vmlinuz-6.12.1", before, true},
		{"boot/initrd.img-6.12.1", before, false},
		{"run/reboot-required", after, true},
	} {
		root := t.TempDir()
		file := filepath.Join(root, c.file)
		if err := os.Mkdir(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		if got := needsReboot(root, c.booted); got != c.want {
			t.Errorf("%s, booted at %v: got %t, want %t", c.file, c.booted, got, c.want)
		}
	}
}
