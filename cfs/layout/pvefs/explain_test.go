package pvefs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestARefusedSaveHasItsReason(t *testing.T) {
	tree := t.TempDir()
	for name, text := range map[string]string{
		".members":  `{"nodename": "n1", "cluster": {"name": "lab", "quorate": 0}}`,
		".rejected": "2026-01-01T00:00:00Z root ha/a.cfg:1:1: old: wrong\n2026-01-01T00:00:01Z root ha/a.cfg:2:1: new: wrong\n2026-01-01T00:00:02Z root b.cfg:1:1: other: wrong\n",
	} {
		if err := os.WriteFile(filepath.Join(tree, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(tree, "nodes"), 0o555); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(tree, "ha/a.cfg")
	for errno, want := range map[syscall.Errno]string{
		syscall.EINVAL:      "ha/a.cfg:2:1: new: wrong",
		syscall.EACCES:      "cluster not ready - no quorum?",
		syscall.EINPROGRESS: "the cluster has not confirmed the change - no quorum? It may still be applied; check " + path,
		syscall.ENOSPC:      "rename draft " + path + ": no space left on device",
	} {
		if err := Explain(&os.LinkError{Op: "rename", Old: "draft", New: path, Err: errno}); err.Error() != want || !errors.Is(err, errno) {
			t.Errorf("%s: %v, want %s", errno, err, want)
		}
	}
}
