package guestkit

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/txdir"
	"etcpve/fixtures/mounted"
)

func TestATransactionListsTheGuestsThatItHasAdded(t *testing.T) {
	tree := mounted.Node(t, "n1")
	want := []layout.Guest{{VMID: 100, Node: "n1", Kind: layout.QEMU}}
	check := func(tree string) {
		t.Helper()
		if got, err := All(tree); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", tree, got, err, want)
		}
	}
	err := txdir.Atomically(t.Context(), tree, "", func(staged string) error {
		defer check(staged)
		return os.WriteFile(filepath.Join(staged, want[0].Path()), []byte("memory: 32\n"), 0o640)
	})
	if err != nil {
		t.Fatal(err)
	}
	check(tree)
}
