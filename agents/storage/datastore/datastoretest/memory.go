package datastoretest

import (
	"testing"

	"etcpve/fixtures/memory"
)

// MemoryDir returns a temporary directory in memory. On a disk, the 65,536 directories of a
// datastore can take minutes to remove.
func MemoryDir(t testing.TB) string {
	t.Helper()
	return memory.Dir(t)
}
