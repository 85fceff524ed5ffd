package methods

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheLogIsTheEndOfTheOutput(t *testing.T) {
	file := filepath.Join(t.TempDir(), "100.log")
	if got, err := readLog(file); got != "" || err != nil {
		t.Errorf("without a file: got %q, %v; want nothing", got, err)
	}
	end := strings.Repeat("x", maxLog-1)
	if err := os.WriteFile(file, []byte("older ä"+end), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readLog(file); got != "\uFFFD"+end || err != nil {
		t.Errorf("got %.10q with %d bytes, %v; want the end, with half a character replaced", got, len(got), err)
	}
}
