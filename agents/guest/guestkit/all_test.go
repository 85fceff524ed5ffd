package guestkit

import (
	"os"
	"slices"
	"testing"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

func TestATransactionListsTheGuestsThatItHasAdded(t *testing.T) {
	tree := pvefs.At(mounted.Node(t, "n1"))
	want := []layout.Guest{{VMID: 100, Node: "n1", Kind: layout.QEMU}}
	check := func(tree pvefs.Tree) {
		t.Helper()
		if got, err := All(tree); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", tree.Dir(), got, err, want)
		}
	}
	err := tree.Atomically(t.Context(), "", func(staged pvefs.Tree) error {
		defer check(staged)
		return os.WriteFile(staged.Path(want[0].Path()), []byte("memory: 32\n"), 0o640)
	})
	if err != nil {
		t.Fatal(err)
	}
	check(tree)
}
