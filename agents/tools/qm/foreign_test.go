package qm

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// exports makes appliances and disks in the forms that other products write, from the file "raw".
const exports = `
qemu-img convert -O vmdk raw disk.vmdk
new() { mkdir -p "$1/$(dirname "$2")"; sed "s|disk.vmdk|$2|" box.ovf >"$1/a.ovf"; cp disk.vmdk "$1/$2"; }
new odd 'disks/Win 10 (x64).vmdk'
(cd odd; echo "SHA1 (disks/Win 10 (x64).vmdk) = $(sha1sum disks/W* | cut -c-40)" >a.mf; echo finder >._a.ovf; tar cf ../ODD.OVA ./._a.ovf ./a.* ./disks)
tar cf folder.ova odd
new gz disk.vmdk; gzip <disk.vmdk >gz/disk.vmdk; tar cf gz.ova -C gz .
new bad disk.vmdk; echo "SHA256(disk.vmdk)= $(sha256sum <raw | cut -c-64)" >bad/a.mf; tar cf bad.ova -C bad .
new chunks disk.vmdk; mv chunks/disk.vmdk chunks/disk.vmdk.000000000
new link disks/d.vmdk; mv link/disks outside; ln -s ../outside link/disks
new holes disk.raw; tar cf cut.ova -C holes a.ovf disk.raw; truncate -s 100K cut.ova

mkdir mono; cp disk.vmdk mono/w.vmdk; qemu-img create -q -f vmdk -F vmdk -b w.vmdk mono/w-000001.vmdk
flat() { mkdir $1; qemu-img convert -O vmdk -o subformat=monolithicFlat raw $1/d.vmdk; }
snapshot() { flat $1; qemu-img create -q -f vmdk -o subformat=twoGbMaxExtentSparse -F vmdk -b d.vmdk $1/d-000001.vmdk; }
flat short; truncate -s 512K short/d-flat.vmdk
snapshot moved; sed -i 's|Hint="|&/vmfs/volumes/1/|' moved/d-000001.vmdk
snapshot changed; sed -i 's|^parentCID=.*|parentCID=12345678|' changed/d-000001.vmdk
`

func TestImportOfWhatOtherProductsExport(t *testing.T) {
	p, dir := newPlace(t), t.TempDir()
	storages, err := os.ReadFile(p.Tree.Path("storage.cfg"))
	must(t, err)
	must(t, os.WriteFile(p.Tree.Path("storage.cfg"), fmt.Appendf(storages, "\ndir: depot\n\tpath %s\n\tcontent import\n", dir), 0o644))
	dir += "/import/"
	content := bytes.Repeat([]byte("appliance-disk-1"), 1<<16)
	must(t, os.Mkdir(dir, 0o755))
	must(t, os.WriteFile(dir+"raw", content, 0o644))
	must(t, os.WriteFile(dir+"box.ovf", []byte(appliance), 0o644))
	script := exec.Command("sh", "-ec", exports)
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for i, c := range []struct {
		source, says string
		isImported   bool
	}{
		{"depot:import/ODD.OVA", "verified the checksum in", true},
		{dir + "folder.ova", "verified the checksum in", true},
		{dir + "odd/a.ovf", "verified the checksum in", true},
		{"depot:import/gz.ova", "not verified", true},
		{dir + "mono/w-000001.vmdk", "", true},
		{dir + "disk.vmdk --bios ovmf", "becomes virtio-scsi-single", true},
		{dir + "moved/d.vmdk", "lacks what was written after a snapshot", true},
		{"depot:import/bad.ova", "does not have the SHA256 checksum", false},
		{dir + "bad/a.ovf", "does not have the SHA256 checksum", false},
		{dir + "cut.ova", "is truncated", false},
		{dir + "chunks/a.ovf", "is split into chunks", false},
		{dir + "link/a.ovf", "is not a directory", false},
		{dir + "short/d.vmdk", "is truncated", false},
		{dir + "short/d-flat.vmdk", "is truncated", false},
		{dir + "moved/d-000001.vmdk", `change the line to parentFileNameHint="d.vmdk"`, false},
		{dir + "changed/d-000001.vmdk", "has changed since the snapshot", false},
		{dir + "changed/d-000001-s001.vmdk", "is only a part of a disk", false},
	} {
		vmid := 400 + i
		got := p.qm(t, fmt.Sprintf("import %d %s --storage local", vmid, c.source))
		if !strings.Contains(got, c.says) || strings.HasSuffix(got, "\n0") != c.isImported {
			t.Errorf("%s: got %q, want %q and success %t", c.source, got, c.says, c.isImported)
			continue
		}
		disk, _ := os.ReadFile(filepath.Join(storagePath(t, p), fmt.Sprintf("images/%d/vm-%[1]d-disk-0.raw", vmid)))
		if bytes.Equal(disk, content) != c.isImported {
			t.Errorf("%s: got a disk of %d bytes, want the source's content: %t", c.source, len(disk), c.isImported)
		}
	}
}
