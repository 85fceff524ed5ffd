package local

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestABackupServerCanTakeOverAnOlderDatastore(t *testing.T) {
	s := create(t)
	backup(t, s, snapshot, []byte("disk"))
	if err := os.Chmod(filepath.Join(s.dir, ".lock"), 0o640); err != nil {
		t.Fatal(err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for _, ctx := range []context.Context{interrupted, t.Context()} {
		if err := Complete(ctx, s.dir); err != nil {
			t.Fatal(err)
		}
	}
	want := map[string]fs.FileMode{".": 0o755, ".lock": 0o644, ".chunks": 0o750}
	found, err := os.ReadDir(filepath.Join(s.dir, ".chunks"))
	if err != nil || len(found) != 65536 {
		t.Fatalf("got %d chunk directories, %v; want 65536", len(found), err)
	}
	for _, e := range found {
		want[".chunks/"+e.Name()] = 0o750
	}
	for name, mode := range want {
		info, err := os.Stat(filepath.Join(s.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if is := info.Sys().(*syscall.Stat_t); info.Mode().Perm() != mode || os.Getuid() == 0 && (is.Uid != 34 || is.Gid != 34) {
			t.Fatalf("%s: got %o of %d:%d, want %o of 34:34", name, info.Mode().Perm(), is.Uid, is.Gid, mode)
		}
	}
}
