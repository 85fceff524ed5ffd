package sparse

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/iotest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func create(t *testing.T) *os.File {
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func encode(t *testing.T, f *os.File) []byte {
	var wire bytes.Buffer
	must(t, Send(&wire, true, func(to io.Writer) error { return CopyFile(to, f) }))
	return wire.Bytes()
}

func TestEveryPatternOfHolesComesBack(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		from, want := create(t), make([]byte, random.IntN(1<<20)*int(min(seed, 1)))
		must(t, from.Truncate(int64(len(want))))
		for i := random.IntN(8); i > 0 && len(want) > 0; i-- {
			at := random.IntN(len(want))
			piece := want[at:min(len(want), at+1+random.IntN(1<<random.IntN(19)))]
			copy(piece, bytes.Repeat([]byte{byte(i % 3)}, len(piece))) // written zeros too
			_, err := from.WriteAt(piece, int64(at))
			must(t, err)
		}
		wire := encode(t, from)
		if err := iotest.TestReader(NewDecoder(bytes.NewReader(wire), math.MaxInt64), want); err != nil {
			t.Fatalf("seed %d: %.200s", seed, err)
		}
		for _, stream := range []io.Reader{NewDecoder(iotest.HalfReader(bytes.NewReader(wire)), int64(len(want))), iotest.HalfReader(bytes.NewReader(want))} {
			to := create(t)
			n, err := Fill(to, stream)
			must(t, err)
			if got, _ := os.ReadFile(to.Name()); !bytes.Equal(got, want) || n != int64(len(want)) {
				t.Fatalf("seed %d: the copy of %d bytes differs from the %d of the original", seed, n, len(want))
			}
		}
	}
}

func TestAHugeHoleCostsNothing(t *testing.T) {
	const size = 64 << 30
	from, to := create(t), create(t)
	must(t, from.Truncate(size))
	_, err := from.WriteAt([]byte("data"), 5<<30)
	must(t, err)
	wire := encode(t, from)
	n, err := Fill(to, NewDecoder(bytes.NewReader(wire), size))
	must(t, err)
	var stat syscall.Stat_t
	must(t, syscall.Stat(to.Name(), &stat))
	got := make([]byte, 4)
	_, err = to.ReadAt(got, 5<<30)
	if n != size || stat.Size != size || stat.Blocks > 2048 || len(wire) > 1<<20 || string(got) != "data" {
		t.Errorf("%d bytes sent; the copy has %d bytes in %d blocks, and reads %q, %v", len(wire), stat.Size, stat.Blocks, got, err)
	}
	if _, err := Fill(create(t), NewDecoder(bytes.NewReader(wire), size-1)); !errors.Is(err, ErrTooLong) {
		t.Errorf("over the limit: got %v, want %v", err, ErrTooLong)
	}
	for _, length := range []int{0, 3, 4, 100, len(wire) - 4, len(wire) - 1} {
		if _, err := Fill(create(t), NewDecoder(bytes.NewReader(wire[:length]), size)); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("cut off after %d bytes: got %v, want %v", length, err, io.ErrUnexpectedEOF)
		}
	}
}
