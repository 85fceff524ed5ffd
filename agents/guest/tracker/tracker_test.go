package tracker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins"
)

// TestSavesAreFollowedWithoutAHistory saves texts one after the other into a plain directory.
// A and B stand for two volumes of 1 MiB; a text that begins with ">" is saved as VM 101.
func TestSavesAreFollowedWithoutAHistory(t *testing.T) {
	const mac, uuid = "BC:24:11:00:00:01", "0f0e0d0c-0b0a-4908-8706-050403020100"
	for _, c := range []struct {
		name  string
		saves []string
		want  string
		grows bool
	}{
		{"a request again", []string{"scsi1: A,size=1M", "scsi1: one:0.0001,ssd=1"}, "scsi1: A,size=1M,ssd=1", false},
		{"a larger request", []string{"scsi1: A,size=1M", "scsi1: one:1"}, "scsi1: A,size=1G", true},
		{"a request after an undo", []string{"scsi1: A", "memory: 32", "scsi1: one:0"}, "scsi1: A,size=1M", false},
		{"a request beside the unused volume", []string{"scsi1: A", "memory: 32", "scsi1: one:1\nunused0: A"}, "scsi1: one:1\nunused0: A", false},
		{"a request for another storage after the removal", []string{"scsi1: A", "memory: 32", "scsi1: two:1"}, "scsi1: two:1\nunused0: A", false},
		{"a request for another storage in the place of a lost disk", []string{"scsi1: one:100/vm-100-disk-7.raw", "scsi1: two:1"}, "scsi1: two:1", false},
		{"a request on another bus", []string{"scsi1: A,size=1M", "virtio1: one:0.0001"}, "virtio1: A,size=1M", false},
		{"a new request under the key that a disk has left", []string{"scsi1: A,size=1M", "scsi1: one:0.0001", "virtio1: one:0.0001", "scsi1: one:1\nvirtio1: one:0.0001"}, "scsi1: one:1\nvirtio1: A,size=1M", false},
		{"a request of the same size under another key", []string{"scsi1: A,size=1M", "virtio0: one:0.0009765625"}, "virtio0: A,size=1M", false},
		{"a request for another disk", []string{"scsi1: A,size=1M", "scsi2: one:1"}, "scsi2: one:1\nunused0: A", false},
		{"a request on another bus after the removal", []string{"scsi1: A", "memory: 32", "virtio1: one:1"}, "unused0: A\nvirtio1: one:1", false},
		{"a TPM keeps its version and size", []string{"tpmstate0: A,version=v2.0", "tpmstate0: one:1"}, "tpmstate0: A,size=1M,version=v2.0", false},
		{"identity", []string{"net0: virtio=" + mac + "\nsmbios1: uuid=" + uuid + "\nvmgenid: " + uuid, "net0: virtio\nvmgenid: 1"},
			"net0: virtio=" + mac + "\nsmbios1: uuid=" + uuid + "\nvmgenid: " + uuid, false},
		{"an address that was copied", []string{">net0: virtio=" + mac, "net0: virtio=" + mac, "net0: virtio"}, "net0: virtio", false},
		{"a repeated save", []string{"scsi0: A\nscsi1: B", "scsi0: A", "scsi0: A", "scsi0: A"}, "scsi0: A\nunused0: B", false},
		{"a corrected key", []string{"scsi0: A", "scis0: A", "scsi0: A\nunused0: A"}, "scsi0: A", false},
		{"a typing error", []string{"scsi0: one:100/vm-100-disk-7.raw", "scsi0: A"}, "scsi0: A", false},
		{"another spelling", []string{"scsi0: A", "scsi0: two:100/vm-100-disk-0.raw"}, "scsi0: two:100/vm-100-disk-0.raw", false},
		{"a disk that is given away", []string{"scsi0: A\nscsi1: B", "scsi0: A", ">scsi1: B", "scsi0: A"}, "scsi0: A", false},
		{"a disk of a snapshot", []string{"scsi0: A\n\n[s1]\nscsi0: A", "memory: 32\n\n[s1]\nscsi0: A"}, "memory: 32\nunused0: A\n\n[s1]\nscsi0: A", false},
		{"a raised size", []string{"scsi0: A,size=1M", "scsi0: A,size=2M"}, "scsi0: A,size=2M", true},
		{"a size that is lowered and put back", []string{"scsi0: A,size=1M", "scsi0: A,size=4K", "scsi0: A,size=1M"}, "scsi0: A,size=1M", false},
		{"the size of the volume before", []string{"scsi0: A,size=8G\nunused0: B", "scsi0: B,size=8G"}, "scsi0: B,size=8G\nunused0: A", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr := newTracker(t)
			spell := strings.NewReplacer(" A", " one:100/vm-100-disk-0.raw", ": B", ": one:100/vm-100-disk-1.raw").Replace
			for _, text := range c.saves {
				vmid := uint32(100)
				if other, ok := strings.CutPrefix(text, ">"); ok {
					vmid, text = 101, other
				}
				write(t, tr.Files.Tree.Path(tr.Files.Path(vmid)), spell(text)+"\n")
				if err := tr.Update(t.Context(), vmid); err != nil {
					t.Fatal(err)
				}
			}
			text, _ := tr.Files.Read(t.Context(), tr.Files.Path(100))
			if string(text) != spell(c.want)+"\n" {
				t.Errorf("got\n%swant\n%s", text, spell(c.want))
			}
			now, _ := guest.Parse(layout.QEMU, 100, string(text))
			r, err := inventory.Load(tr.Files.Tree, 100)
			if outdated, growth := Outdated(now, r, nil), Growth(now, r); err != nil || outdated || len(growth) > 0 != c.grows {
				t.Errorf("%v, outdated: %v, growth %v; want growth: %v", err, outdated, growth, c.grows)
			}
		})
	}
}

func TestARequestDoesNotReplaceADiskOnAnotherStorage(t *testing.T) {
	for _, request := range []string{"scsi1: two:1\n", "virtio1: two:1\n"} {
		tr := newTracker(t)
		save := func(text string) error {
			write(t, tr.Files.Tree.Path(tr.Files.Path(100)), text)
			return tr.Update(t.Context(), 100)
		}
		const disk, want = "scsi1: one:100/vm-100-disk-0.raw\n", "qm disk move 100 scsi1 two"
		if err := save(disk); err != nil {
			t.Fatal(err)
		}
		err := save(request)
		c, _ := tr.Files.Load(t.Context(), 100)
		r, _ := inventory.Load(tr.Files.Tree, 100)
		if err == nil || !strings.Contains(r.Failure.Reason, want) || c.Text() != request || !Outdated(c, r, nil) {
			t.Errorf("%q: got %v, the failure %q and the file %q; want a refusal that names %q", request, err, r.Failure.Reason, c.Text(), want)
		}
		if err := save(disk); err != nil {
			t.Errorf("after the line was put back: %v", err)
		}
	}
}

// saveAndUpdate saves the file of VM 100, and returns its record after the update.
func saveAndUpdate(t *testing.T, tr Tracker, text string) inventory.Record {
	t.Helper()
	write(t, tr.Files.Tree.Path(tr.Files.Path(100)), text)
	c, _ := guest.Parse(layout.QEMU, 100, text)
	if before, _ := inventory.Load(tr.Files.Tree, 100); !Outdated(c, before, nil) {
		t.Fatalf("the agent would not look at the save of %q", text)
	}
	updated := tr.Update(t.Context(), 100)
	r, err := inventory.Load(tr.Files.Tree, 100)
	if err := errors.Join(updated, err); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestALowerSizeIsComparedWithTheVolumeAsItIsNow(t *testing.T) {
	const disk = "one:100/vm-100-disk-0.raw"
	tr := newTracker(t)
	saveAndUpdate(t, tr, "scsi0: "+disk+",size=1M\n")
	if r := saveAndUpdate(t, tr, "scsi0: "+disk+",size=512K\n"); !r.Volumes[disk].Contradicts(512 << 10) {
		t.Errorf("got %+v for a volume of 1 MiB, want size=512K to be reported", r.Volumes[disk])
	}
	path, err := tr.Catalog.Path(disk)
	if err := errors.Join(err, os.Truncate(path, 256<<10)); err != nil {
		t.Fatal(err)
	}
	if r := saveAndUpdate(t, tr, "scsi0: "+disk+",size=256K\n"); r.Volumes[disk].Contradicts(256 << 10) {
		t.Errorf("got %+v for a volume that was shrunk by hand, want size=256K to be accepted", r.Volumes[disk])
	}
}

func TestAMACAddressThatReturnsGetsAWarning(t *testing.T) {
	const card = "net0: virtio=BC:24:11:00:00:01\n"
	for text, wantWarning := range map[string]bool{
		"net0: virtio\nscsi0: one:100/vm-100-disk-0.raw\n": true,
		"net0: virtio\nscsi0: one:0.0001\n":                false, // the file that the guest was made of
	} {
		tr := newTracker(t)
		saveAndUpdate(t, tr, card+"scsi0: one:100/vm-100-disk-0.raw\n")
		if r := saveAndUpdate(t, tr, text); len(r.Kept) > 0 != wantWarning {
			t.Errorf("%q: got the warnings %+v, want one: %t", text, r.Kept, wantWarning)
		}
	}
}

// newTracker has the storages "one" and "two", which are the same directory.
func newTracker(t *testing.T) Tracker {
	tree, data := pvefs.At(t.TempDir()), t.TempDir()
	guestlist.WriteSingleNode(t, tree)
	write(t, tree.Path("storage.cfg"), "dir: one\n\tpath "+data+"\n\ndir: two\n\tpath "+data+"\n")
	for _, name := range []string{"vm-100-disk-0.raw", "vm-100-disk-1.raw"} {
		write(t, data+"/images/100/"+name, strings.Repeat("\x00", 1<<20))
	}
	return Tracker{
		Files:   conf.Files{Tree: tree, Node: "n1", Kind: layout.QEMU},
		Catalog: storage.Catalog{Tree: tree, Node: "n1", Plugins: plugins.Storage(host.System{}, tree)},
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := statefile.WriteUnsynced(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if tree, _, isOfNode := strings.Cut(path, "/nodes/"); isOfNode {
		guestlist.Write(t, pvefs.At(tree))
	}
}
