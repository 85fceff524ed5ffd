package mounttable

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMountsAreFoundWhateverTheirPathsContain(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for _, name := range []string{"plain", "a blank", "a\ttab", "two\nlines", `back\040slash`, "a - b"} {
		dir := filepath.Join(t.TempDir(), name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, source := range []string{"", "on top"} {
			if err := unix.Mount(source, dir, "tmpfs", 0, ""); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }) // else the directory's removal fails
		}
		var st unix.Stat_t
		if err := unix.Stat(dir, &st); err != nil {
			t.Fatal(err)
		}
		table, err := Read(Own)
		if err != nil {
			t.Fatal(err)
		}
		if !table.IsMountPoint(dir) || table.IsMountPoint(filepath.Dir(dir)) {
			t.Errorf("%q should be a mount point, and its parent none", dir)
		}
		if at := table.At(dir); len(at) != 2 || at[1].Source != "on top" || at[1].Device() != st.Dev {
			t.Errorf("%q: got the mounts %+v, want two, with device %d on top", dir, at, st.Dev)
		}
	}
}
