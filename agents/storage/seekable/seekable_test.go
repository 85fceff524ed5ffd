package seekable

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"testing"
)

// sample writes pieces of many sizes, one of them longer than a frame.
func sample(t *testing.T) (plain, file []byte) {
	t.Helper()
	var out bytes.Buffer
	w := NewWriter(&out, 2)
	for _, size := range []int{1, 512, 0, maxFrame + 7, 512, 70_000, 3, 512, 9000, 512, 100_000} {
		start := len(plain)
		for len(plain) < start+size {
			plain = strconv.AppendInt(plain, int64(len(plain)), 10)
		}
		if _, err := w.Write(plain[start:]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return plain, out.Bytes()
}

func TestZstdReadsTheFile(t *testing.T) {
	plain, file := sample(t)
	zstd := exec.Command("zstd", "-q", "-d", "-c")
	zstd.Stdin = bytes.NewReader(file)
	if got, err := zstd.Output(); err != nil || !bytes.Equal(got, plain) {
		t.Errorf("%d of %d bytes, %v", len(got), len(plain), err)
	}
}

func TestAnyPartIsRead(t *testing.T) {
	plain, file := sample(t)
	r, err := NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		got, at := make([]byte, random.IntN(300_000)), random.IntN(len(plain))
		n, err := r.ReadAt(got, int64(at))
		if !bytes.Equal(got[:n], plain[at:min(at+len(got), len(plain))]) || (err == nil) != (n == len(got)) {
			t.Fatalf("%d bytes at %d: %d, %v", len(got), at, n, err)
		}
	}
}

func TestDamageIsSeen(t *testing.T) {
	plain, file := sample(t)
	for _, cut := range [][]byte{nil, file[1:], file[:len(file)-1], file[len(file)-20:]} {
		if _, err := NewReader(bytes.NewReader(cut), int64(len(cut))); !errors.Is(err, ErrNoTable) {
			t.Errorf("%d of %d bytes: %v", len(cut), len(file), err)
		}
	}
	file[len(file)/2] ^= 0xff
	r, err := NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.ReadAt(plain, 0); !errors.Is(err, ErrDamaged) {
		t.Errorf("a damaged frame: %v", err)
	}
	if _, err := r.ReadAt(plain[:100], r.Size()-100); err != nil {
		t.Errorf("a frame behind it: %v", err)
	}
}
