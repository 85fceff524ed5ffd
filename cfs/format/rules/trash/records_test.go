package trash

import (
	"fmt"
	"slices"
	"testing"

	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestTheDivergedVolumesOfADestroyedGuestStayInTheTrash(t *testing.T) {
	const record = `{"node":"n1","copies":{"n2":{"disks":{"scsi0":{"volume":"own:100/vm-100-disk-0.raw"}}}},"kept":{"n2":["own:100/vm-100-diverged-a.raw"]}}`
	tree := pvefs.At(t.TempDir())
	destroyed := Entry{Guest: layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}, Copies: attachment.Copies([]byte(record))}
	if err := Dir(t.Context(), tree).listCopies(destroyed, true); err != nil {
		t.Fatal(err)
	}
	all, err := Dir(t.Context(), tree).Entries(100)
	var got []string
	for _, e := range all {
		got = append(got, fmt.Sprint(e.Node, " ", e.Volumes, " is freed: ", e.Obsolete))
	}
	slices.Sort(got)
	want := []string{"n2 [own:100/vm-100-disk-0.raw] is freed: true", "n2 [own:100/vm-100-diverged-a.raw] is freed: false"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
