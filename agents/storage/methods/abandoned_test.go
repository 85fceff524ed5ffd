package methods

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestTheNextUploadRemovesWhatADeadProcessHasLeft(t *testing.T) {
	dir, old := t.TempDir(), time.Now().Add(-2*abandonedAfter)
	files := map[string]time.Time{".arriving-1": old, ".arriving-2": time.Now(), "old.iso": old}
	for name, written := range files {
		if path := filepath.Join(dir, name); os.WriteFile(path, nil, 0o600) != nil || os.Chtimes(path, written, written) != nil {
			t.Fatal("cannot create", path)
		}
	}
	if _, _, err := write(strings.NewReader("x"), filepath.Join(dir, "new.iso"), ""); err != nil {
		t.Fatal(err)
	}
	for name := range files {
		if _, err := os.Stat(filepath.Join(dir, name)); (err != nil) != (name == ".arriving-1") {
			t.Errorf("%s: got %v, want only .arriving-1 removed", name, err)
		}
	}
}
