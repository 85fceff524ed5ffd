package treefile

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestReadsGiveTheResultsOfPackageOS(t *testing.T) {
	dir := t.TempDir()
	const buffer = len(readBuffer{})
	sizes := map[string]int{"empty": 0, "small": 7, "below": buffer - 1, "full": buffer, "above": buffer + 1, "twice": 2 * buffer, "large": 1_050_000}
	for name, size := range sizes {
		if err := os.WriteFile(filepath.Join(dir, name), bytes.Repeat([]byte("a line\n"), size/7+1)[:size], 0o600); err != nil {
			t.Fatal(err)
		}
	}
	type reader func(string) ([]byte, error)
	compare := func(name string, ours, theirs reader) {
		t.Helper()
		got, gotErr := ours(name)
		want, wantErr := theirs(name)
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotErr, wantErr) {
			t.Errorf("%q: got %d bytes and error %v, want %d and %v", name, len(got), gotErr, len(want), wantErr)
		}
	}
	for _, name := range []string{"empty", "small", "below", "full", "above", "twice", "large", "missing", "small/below", ".", "", "/small", "a\x00b", "../" + filepath.Base(dir) + "/small"} {
		compare(filepath.Join(dir, name), ReadFile, os.ReadFile)
		for _, root := range []string{dir, ""} {
			compare(name, DirFS(root).(fs.ReadFileFS).ReadFile, os.DirFS(root).(fs.ReadFileFS).ReadFile)
		}
	}
}
