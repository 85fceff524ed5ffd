package spill

import (
	"bytes"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

func TestBufferIsLikeASlice(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	b, model := Buffer{Cache: 4 * pageSize}, make([]byte, 100*pageSize)
	defer b.Close()
	for range 3000 {
		part := make([]byte, random.IntN(3*pageSize))
		at := random.IntN(len(model) - len(part))
		if _, err := b.ReadAt(part, int64(at)); err != nil || !bytes.HasPrefix(model[at:], part) {
			t.Fatalf("%d bytes at %d differ: %v", len(part), at, err)
		}
		part = model[at:][:len(part)*random.IntN(2)]
		source.Read(part)
		if _, err := b.WriteAt(part, int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	if len(b.slots) != 4 {
		t.Errorf("%d pages are in memory", len(b.slots))
	}
}

func TestFullDiskLosesNothing(t *testing.T) {
	b := Buffer{Cache: pageSize}
	defer b.Close()
	err := b.SetWord(0, 7)
	if err != nil || b.file != nil {
		t.Fatalf("a table that fits has the file %v: %v", b.file, err)
	}
	if b.file, err = os.OpenFile("/dev/full", os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	}
	if err := b.SetWord(pageSize, 8); err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Errorf("on a full disk: %v", err)
	}
	if got, err := b.Word(0); got != 7 {
		t.Errorf("%d: %v", got, err)
	}
}
