package pvefs

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/fstest"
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
	for _, name := range []string{"empty", "small", "below", "full", "above", "twice", "large", "missing", "small/below", ".", "a\x00b"} {
		got, gotErr := At(dir).ReadFile(name)
		want, wantErr := os.ReadFile(filepath.Join(dir, name))
		if wantErr != nil {
			want = nil // package os returns an empty slice for a directory
		}
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotErr, wantErr) {
			t.Errorf("%q: got %d bytes and error %v, want %d and %v", name, len(got), gotErr, len(want), wantErr)
		}
	}
	if err := fstest.TestFS(At(dir), "empty", "large"); err != nil {
		t.Error(err)
	}
}

func TestNamesThatHideTheirFileAreRefused(t *testing.T) {
	tree := At(t.TempDir())
	if err := errors.Join(tree.MkdirAll("priv"), tree.Save("priv/key", []byte("secret"))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"priv/key/", "/priv/key", "./priv/key", "priv//key", "nodes/../priv/key", "../" + filepath.Base(tree.Dir()) + "/priv/key"} {
		_, err := tree.ReadFile(name)
		for _, err := range []error{err, tree.Save(name, nil), tree.Remove(name), tree.Rename("priv/key", name)} {
			if !errors.Is(err, fs.ErrInvalid) {
				t.Errorf("%q: got %v, want an invalid name", name, err)
			}
		}
	}
}
