package datastoretest

import (
	"os"
	"testing"
)

// MemoryDir returns a temporary directory in memory. On a disk, the 65,536 directories of a
// datastore can take minutes to remove.
func MemoryDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "datastore-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}
