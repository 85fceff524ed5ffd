package vma

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/qemu/archive/vma/vmatest"
)

// disks are two of odd sizes, with holes.
func disks() []vmatest.Disk {
	random := rand.New(rand.NewPCG(1, 2))
	fill := func(size int) []byte {
		content := make([]byte, size)
		for at := 0; at+4096 <= size; at += 4096 * (1 + random.IntN(9)) {
			content[at+random.IntN(4096)] = byte(1 + random.IntN(255))
		}
		return content
	}
	return []vmatest.Disk{{Name: "drive-scsi0", Content: fill(10<<20 + 512)}, {Name: "drive-efidisk0", Content: fill(540672)}}
}

func extract(archive []byte) (map[string][]byte, *Archive, error) {
	a, err := Open(bytes.NewReader(archive))
	if err != nil {
		return nil, nil, err
	}
	got := map[string][]byte{}
	for _, d := range a.Devices {
		got[d.Name] = bytes.Repeat([]byte{0xee}, int(d.Size))
	}
	return got, a, a.Extract(func(d *Device, offset int64, data []byte, length int) error {
		part := got[d.Name][offset : offset+int64(length)]
		clear(part)
		copy(part, data)
		return nil
	})
}

func TestArchivesAreReadWhole(t *testing.T) {
	files := map[string]string{"qemu-server.conf": "memory: 512\n", "qemu-server.fw": "[OPTIONS]\n"}
	want := disks()
	got, a, err := extract(vmatest.Make(files, want...))
	if err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(a.Configs, files) || a.Time.Unix() != 1700000000 || len(a.Devices) != 2 {
		t.Errorf("%+v", a)
	}
	for _, d := range want {
		if !bytes.Equal(got[d.Name], d.Content) {
			t.Errorf("%s is not what it was", d.Name)
		}
	}
}

// TestDamageIsSeen changes, cuts off and repeats parts of an archive.
func TestDamageIsSeen(t *testing.T) {
	whole := vmatest.Make(map[string]string{"qemu-server.conf": "memory: 512\n"}, disks()...)
	head := int(whole[58])<<8 | int(whole[59])
	const truncated = "the archive is truncated or damaged; copy or download it again, or use another backup: "
	for name, c := range map[string]struct {
		archive []byte
		want    string
	}{
		"nothing":            {nil, truncated + "unexpected EOF"},
		"half a header":      {whole[:5000], truncated + "unexpected EOF"},
		"something else":     {bytes.Repeat([]byte("text"), 9999), "vma: not a VMA archive"},
		"a version to come":  {change(whole, 7, 2), "vma: archive format version 2 is newer than this release can read"},
		"a changed header":   {change(whole, 100, 1), "vma: header: checksum mismatch"},
		"a changed text":     {change(whole, 12300, 'x'), "vma: header: checksum mismatch"},
		"a changed extent":   {change(whole, head+41, 0xff), "vma: extent: checksum mismatch"},
		"another's extent":   {change(whole, head+8, 'x'), "vma: extent: its UUID belongs to another archive"},
		"no extent":          {change(whole, head, 'x'), "vma: extent: header not found; the archive is damaged"},
		"no extents":         {whole[:head], truncated + "161 clusters of 'drive-scsi0' are missing"},
		"half an extent":     {whole[:head+600], truncated + "unexpected EOF"},
		"an extent too much": {append(slices.Clone(whole), whole[head:]...), "or the cluster appears twice"},
	} {
		if _, _, err := extract(c.archive); err == nil || !strings.Contains(withCause(err), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if _, _, err := Index(bytes.NewReader(c.archive), int64(len(c.archive))); err == nil || !strings.Contains(withCause(err), c.want) {
			t.Errorf("%s: index: %v, want %q", name, err, c.want)
		}
	}
}

// withCause returns the text of an error, followed by the cause that a TruncatedError leaves out.
func withCause(err error) string {
	if truncated, ok := errors.AsType[compressed.TruncatedError](err); ok {
		return err.Error() + ": " + truncated.Cause.Error()
	}
	return err.Error()
}

func TestAFileThatCannotBeUnpackedIsReportedWithoutThePart(t *testing.T) {
	want := compressed.TruncatedError{Cause: errors.New("zstd: exit status 1: premature end")}
	if _, err := Open(iotest.ErrReader(want)); err == nil || err.Error() != want.Error() {
		t.Errorf("got %v, want %v", err, want)
	}
}

func change(whole []byte, at int, to byte) []byte {
	changed := slices.Clone(whole)
	changed[at] = to
	return changed
}

func FuzzOpen(f *testing.F) {
	whole := vmatest.Make(map[string]string{"qemu-server.conf": "memory: 512\n"}, vmatest.Disk{Name: "drive-ide0", Content: []byte("x")})
	f.Add(whole)
	f.Add(whole[:12288])
	f.Fuzz(func(t *testing.T, archive []byte) {
		if _, a, err := extract(archive); err == nil && a == nil {
			t.Error("neither an archive nor an error")
		}
	})
}
