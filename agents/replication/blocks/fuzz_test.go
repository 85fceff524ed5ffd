package blocks_test

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
)

const fuzzedVolume = 3*block + 512 // bytes

// A boundsChecker is a Sink that fails its test for a change outside of the volume.
type boundsChecker struct{ t *testing.T }

func (b boundsChecker) WriteAt(data []byte, offset int64) (int, error) {
	return len(data), b.ZeroAt(offset, int64(len(data)))
}

func (b boundsChecker) ZeroAt(offset, length int64) error {
	if offset < 0 || length <= 0 || uint64(offset)+uint64(length) > fuzzedVolume {
		b.t.Errorf("got a change of %d bytes at offset %d in a volume of %d bytes", length, offset, fuzzedVolume)
	}
	return nil
}

// writeSample makes changes up to the end of the volume, and a last one beyond it.
func writeSample(to replica.Sink) error {
	must(to.WriteAt([]byte("data"), 100))
	return errors.Join(to.ZeroAt(block, fuzzedVolume-block), to.ZeroAt(fuzzedVolume, 1))
}

func FuzzDecode(f *testing.F) {
	var stream bytes.Buffer
	e := blocks.NewEncoder(&stream)
	if err := errors.Join(writeSample(e), e.Flush()); err != nil {
		f.Fatal(err)
	}
	f.Add(stream.Bytes())
	f.Add([]byte("Z\x7f\xff\xff\xff\xff\xff\xff\xff\x7f\xff\xff\xff\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		if blocks.Decode(boundsChecker{t}, bytes.NewReader(stream), fuzzedVolume) != nil || len(stream) == 0 {
			return
		}
		if blocks.Decode(boundsChecker{t}, bytes.NewReader(stream[:len(stream)-1]), fuzzedVolume) == nil {
			t.Error("a stream that lacks its last byte is accepted")
		}
	})
}

func FuzzReceipts(f *testing.F) {
	var list bytes.Buffer
	receipts := blocks.Receipts{To: &list}
	must(receipts.WriteAt(bytes.Repeat([]byte{1}, 8<<10), 0))
	if err := writeSample(receipts); err != nil {
		f.Fatal(err)
	}
	f.Add(list.Bytes())
	hashes := must(os.CreateTemp(f.TempDir(), "hashes"))
	defer hashes.Close()
	f.Fuzz(func(t *testing.T, list []byte) {
		_ = blocks.Received{Hashes: hashes}.Load(bytes.NewReader(list), fuzzedVolume, boundsChecker{t}.ZeroAt) // most lists are invalid
	})
}
