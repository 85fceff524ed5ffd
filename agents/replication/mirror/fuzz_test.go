package mirror

import (
	"bufio"
	"bytes"
	"testing"
)

// FuzzReadRecord checks that an accepted record lies inside its disk, and is written as it was read.
func FuzzReadRecord(f *testing.F) {
	encoded := func(r record) []byte {
		var out bytes.Buffer
		w := bufio.NewWriter(&out)
		r.encode(w)
		_ = w.Flush() // a buffer takes everything
		return out.Bytes()
	}
	f.Add(encoded(record{kind: dataRecord, offset: 508, data: []byte("data")}))
	f.Add(encoded(record{kind: zeroRecord, disk: 1, offset: 512, length: 1 << 20}))
	f.Add(encoded(record{kind: zeroRecord, offset: 1 << 62, length: 1 << 62}))
	f.Add(encoded(record{kind: pingRecord}))
	disks := []Disk{{Size: 512}, {Size: 1 << 40}}
	f.Fuzz(func(t *testing.T, input []byte) {
		r, err := readRecord(bytes.NewReader(input), disks)
		if err != nil || r.kind == pingRecord {
			return
		}
		if r.offset < 0 || r.length < 0 || uint64(r.offset)+uint64(r.length) > uint64(disks[r.disk].Size) {
			t.Errorf("got %d bytes at offset %d of a disk of %d bytes", r.length, r.offset, disks[r.disk].Size)
		}
		if got := encoded(r); !bytes.HasPrefix(input, got) {
			t.Errorf("%x is written as %x", input, got)
		}
	})
}
