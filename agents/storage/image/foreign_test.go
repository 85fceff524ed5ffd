package image

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func put(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// esxiExtents returns extents of 2 MiB, in formats that QEMU reads but cannot create. Their last
// 4 KiB are the first of the disk.
func esxiExtents() map[string]string {
	le, data := binary.LittleEndian, strings.Repeat("7", 4096)
	cowd := make([]byte, 37*sector)
	copy(cowd, "COWD")
	for offset, value := range map[int]uint32{4: 1, 8: 3, 12: 4096, 16: 8, 20: 4, 24: 1, 28: 45, 4 * sector: 5, 5 * sector: 37} {
		le.PutUint32(cowd[offset:], value)
	}
	se := make([]byte, (131+8)*sector)
	for offset, value := range map[int]uint64{
		0: 0xcafebabe, 8: 0x200000001, 16: 4096, 24: 8, 32: 64, 80: 1, 88: 1, 128: 2, 136: 1, 144: 3, 152: 128, 192: 131,
		sector: 0xcafecafe, 2 * sector: 1<<60 | 1, 67 * sector: 3<<60 | 1<<48,
	} {
		le.PutUint64(se[offset:], value)
	}
	return map[string]string{"vmfsSparse": string(cowd) + data, "seSparse": string(se) + data}
}

func TestATruncatedSnapshotOfESXiIsRefused(t *testing.T) {
	for kind, extent := range esxiExtents() {
		dir := t.TempDir()
		path := put(t, dir, "d.vmdk", fmt.Sprintf("# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType=%q\nRW 4096 %s \"d-delta.vmdk\"\n", kind, strings.ToUpper(kind)))
		put(t, dir, "d-delta.vmdk", extent)
		create(t, "convert", "-f", "vmdk", "-O", "raw", path, dir+"/raw")
		if raw, err := os.ReadFile(dir + "/raw"); err != nil || !bytes.HasPrefix(raw, []byte(extent[len(extent)-4096:])) {
			t.Fatalf("%s: QEMU does not find the data in the extent: %v", kind, err)
		}
		below, err := DescriptorFiles(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, lost := range []int{0, sector, 4096, 10000, len(extent) - 2*sector} {
			put(t, dir, "d-delta.vmdk", extent[:len(extent)-lost])
			if err := CheckComplete(path, "vmdk", below); (err != nil) != (lost > 0) {
				t.Errorf("%s without its last %d bytes: got %v", kind, lost, err)
			}
		}
	}
}

func TestTheCurrentSnapshotIsRecommended(t *testing.T) {
	dir := t.TempDir()
	expect := func(name, want string) {
		t.Helper()
		got := strings.ReplaceAll(Outdated(filepath.Join(dir, name)), dir+"/", "")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	put(t, dir, "w.vmdk", "# Disk DescriptorFile\n")
	for name, parent := range map[string]string{"w-000001": "w", "w-000002": "w-000001", "w-000003": "w"} {
		put(t, dir, name+".vmdk", "# Disk DescriptorFile\nparentFileNameHint=\""+parent+".vmdk\"\n")
	}
	expect("w.vmdk", "of 'w-000002.vmdk', 'w-000003.vmdk', import the one")
	expect("w-000001.vmdk", "import 'w-000002.vmdk'")
	put(t, dir, "w.vmx", "scsi0:0.fileName = \"w-000003.vmdk\"\r\n")
	for _, name := range []string{"w.vmdk", "w-000001.vmdk", "w-000002.vmdk"} {
		expect(name, "import 'w-000003.vmdk'")
	}
	expect("w-000003.vmdk", "")
	put(t, dir, "w-000004-delta.vmdk", "COWD")
	expect("w.vmdk", "import 'w-000003.vmdk'")
	expect("w-000003.vmdk", "'w-000004-delta.vmdk' belongs to one")
	put(t, dir, "h_0A1B.avhdx", "")
	expect("h.vhdx", "the checkpoint 'h_0A1B.avhdx'")
	expect("other.vhdx", "")
}

func TestChecksumsAreReadInEveryForm(t *testing.T) {
	line := fmt.Sprintf("(disk.vmdk)= %x\r\n", sha256.Sum256([]byte("whole")))
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("SHA256" + line)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"SHA256" + line, "SHA2-256" + line, "sha-256 " + line, "\ufeffSHA256" + line, wide} {
		dir := t.TempDir()
		list := put(t, dir, "a.mf", text)
		if got, err := Verify(t.Context(), put(t, dir, "disk.vmdk", "whole")); got != list || err != nil {
			t.Errorf("%q: got %q and %v, want the disk verified", text, got, err)
		}
		if _, err := Verify(t.Context(), put(t, dir, "disk.vmdk", "damaged")); err == nil {
			t.Errorf("%q: a damaged disk was accepted", text)
		}
	}
}

func TestChecksumsOfAnotherApplianceAreIgnored(t *testing.T) {
	dir := t.TempDir()
	disk := put(t, dir, "disk.vmdk", "whole")
	put(t, dir, "other.mf", "SHA1(disk.vmdk)= 00\n")
	put(t, dir, "a.ovf", "")
	if got, err := Verify(t.Context(), disk); got != "" || err != nil {
		t.Errorf("got %q and %v, want no checksum", got, err)
	}
	put(t, dir, "other.ovf", "")
	if _, err := Verify(t.Context(), disk); err == nil {
		t.Error("the checksum of an appliance that is present was ignored")
	}
}

func TestACompressedOVAIsExplained(t *testing.T) {
	_, err := Manifest(put(t, t.TempDir(), "a.ova", "\x1f\x8b\x08"+strings.Repeat("x", 1024)), 1024)
	if err == nil || !strings.Contains(err.Error(), "is compressed with gzip") {
		t.Errorf("got %v, want the compression named", err)
	}
}

func TestTheLimitOfFilesInAnOVAIsNamed(t *testing.T) {
	for files, want := range map[int]string{maxMembers: "<nil>", maxMembers + 1: "more than 1000 files"} {
		var packed bytes.Buffer
		w := tar.NewWriter(&packed)
		for i := range files {
			if err := w.WriteHeader(&tar.Header{Name: fmt.Sprint(i, ".raw")}); err != nil {
				t.Fatal(err)
			}
		}
		_, err := Find(put(t, t.TempDir(), "a.ova", packed.String()), fmt.Sprint(files-1, ".raw"))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the last of %d files: got %v, want %s", files, err, want)
		}
	}
}
