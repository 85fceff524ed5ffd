package state

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
)

func be64(n uint64) string    { return string(binary.BigEndian.AppendUint64(nil, n)) }
func counted(s string) string { return string([]byte{byte(len(s))}) + s }

func startSection(id byte, name, body string) string {
	number := string([]byte{0, 0, 0, id})
	return "\x01" + number + counted(name) + "\x00\x00\x00\x00\x00\x00\x00\x01" + body + "\x7e" + number
}

// Parts of streams. The size of the first block of memory looks like the footer of its section.
var (
	header  = "QEVM\x00\x00\x00\x03" + "\x07\x00\x00\x00\x0bpc-q35-11.1"
	advise  = "\x08\x00\x03\x00\x00"
	blocks  = be64(0x7e020000|4) + counted("pc.ram") + be64(0x7e000000) + counted("io") + be64(0x20000)
	ram     = startSection(2, "ram", blocks+be64(0x10))
	multifd = startSection(2, "ram", blocks+be64(0x200)+be64(0x10))
	bitmaps = startSection(3, "dirty-bitmap", "\x1c"+counted("drive-scsi0")+counted("pbs")+"\x00\x40\x00\x00\x01"+"\x14"+counted("pbs-state")+"\x00\x01\x00\x00\x01"+"\x01")
	private = startSection(4, "pbs-state", be64(9)+"\x7e\x00\x00\x00\x04\x02abc")
	pages   = "\x02\x00\x00\x00\x02" + private + "\x7e\x00\x00\x00\x02" + private
	armPart = "\x05" + counted("configuration/target-page-bits") + "\x00\x00\x00\x01\x00\x00\x00\x0a"
)

// filtered writes a stream in pieces of a size.
func filtered(t *testing.T, stream string, piece int) string {
	t.Helper()
	var out bytes.Buffer
	w := WithoutPrivateSection(&out)
	for p := range slices.Chunk([]byte(stream), piece) {
		if n, err := w.Write(p); n != len(p) || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(p), err)
		}
	}
	return out.String()
}

func TestOnlyThePrivateSectionIsDropped(t *testing.T) {
	for name, c := range map[string]struct{ before, dropped, after string }{
		"Proxmox VE":             {header + advise + ram, private, pages},
		"with bitmaps":           {header + advise + ram + bitmaps, private, pages},
		"several connections":    {header + multifd, private, pages},
		"aarch64":                {header + armPart + ram, private, pages},
		"first":                  {header, private, ram + pages},
		"empty":                  {header + ram, startSection(4, "pbs-state", be64(0)), pages},
		"longer than the search": {header + ram, startSection(4, "pbs-state", be64(2*maxHead)+strings.Repeat("x", 2*maxHead)), pages},
		"only in guest memory":   {header + ram + bitmaps, "", pages},
		"a multifd connection":   {"\x11\x22\x33\x44" + header + ram + private, "", ""},
		"behind an unknown one":  {header + ram + startSection(3, "vfio", "") + private, "", pages},
		"an impossible size":     {header + ram + startSection(4, "pbs-state", be64(1<<64-1)), "", pages},
		"an endless head":        {header + strings.Repeat("\x08\x00\x03\xff\xff"+strings.Repeat("x", 0xffff), 40), "", private},
	} {
		stream := c.before + c.dropped + c.after
		for _, piece := range []int{1, 2, 7, 64, 4096} {
			piece += len(stream) >> 16 << 10
			if got := filtered(t, stream, piece); got != c.before+c.after {
				t.Errorf("%s in pieces of %d: got %.400q, want %.400q", name, piece, got, c.before+c.after)
			}
		}
	}
}

// With multifd, QEMU sends the footer of a section only after the target has read its body.
func TestTheBodyOfASectionIsNotHeldBack(t *testing.T) {
	sent := header + multifd[:len(multifd)-footerBytes]
	if got := filtered(t, sent, 1); got != sent {
		t.Errorf("passed on %q, want %q", got, sent)
	}
}

func FuzzWithoutPrivateSection(f *testing.F) {
	f.Add(header+advise+ram+bitmaps+private+pages, uint8(0))
	f.Add(header+armPart+multifd+pages, uint8(6))
	f.Fuzz(func(t *testing.T, stream string, piece uint8) {
		got := filtered(t, stream, int(piece)+1)
		if whole := filtered(t, stream, len(stream)+1); got != whole {
			t.Errorf("in pieces: %q, at once: %q", got, whole)
		}
		const longestHeader = 1 + 4 + 1 + 255
		if !strings.Contains(stream, privateSection) && (!strings.HasPrefix(stream, got) || len(stream)-len(got) > longestHeader) {
			t.Errorf("a stream without the section became %q", got)
		}
		if page := header + ram + "\x02" + stream; filtered(t, page, int(piece)+1) != page {
			t.Error("guest memory was changed")
		}
	})
}
