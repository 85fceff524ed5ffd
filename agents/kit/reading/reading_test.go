package reading

import (
	"os"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

func TestFilesAreReadWhenTheyHaveChanged(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	parsed := 0
	f := Files[string]{Parse: func(_ string, content []byte) string { parsed++; return string(content) }}
	read := func(want string, times int) {
		t.Helper()
		if got, err := f.Read(tree, "100.conf"); got != want || err != nil || parsed != times {
			t.Errorf("%q, %v, parsed %d times; want %q and %d", got, err, parsed, want, times)
		}
	}
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(tree.Path("100.conf"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.Read(tree, "100.conf"); !os.IsNotExist(err) {
		t.Errorf("a file that is not there: %v", err)
	}
	write("one")
	read("one", 1)
	read("one", 1)
	write("longer")
	read("longer", 2)
	for range 3 {
		f.Sweep()
	}
	if len(f.known) != 0 {
		t.Error("a file that nobody reads is kept")
	}
	read("longer", 3)
}
