package pvefs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"etcpve/cfs/layout"
)

// TestSave looks at the file from a second name: what others have open keeps the
// old content, and nothing but the new file is left.
func TestSave(t *testing.T) {
	dir := t.TempDir()
	path, old := filepath.Join(dir, "user.cfg"), filepath.Join(dir, "old")
	for i, text := range []string{"first", "second"} {
		if err := At(filepath.Dir(path)).Save("user.cfg", []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); string(got) != text || err != nil {
			t.Errorf("%q, %v; want %q", got, err, text)
		}
		if i == 0 {
			if err := os.Link(path, old); err != nil {
				t.Fatal(err)
			}
		}
	}
	if got, _ := os.ReadFile(old); string(got) != "first" {
		t.Errorf("the old file was written to: %q", got)
	}
	if names, _ := os.ReadDir(dir); len(names) != 2 {
		t.Errorf("left behind: %v", names)
	}
}

// TestFailure asks for what cannot be: a file in the place of a directory.
func TestFailure(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "user.cfg")
	if err := os.MkdirAll(filepath.Join(path, "full"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := At(filepath.Dir(path)).Save("user.cfg", []byte("text")); err == nil {
		t.Error("a directory was replaced")
	}
	if names, _ := os.ReadDir(dir); len(names) != 1 {
		t.Errorf("left behind: %v", names)
	}
	if err := At(dir).Save("none/user.cfg", nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without its directory: %v", err)
	}
}

// TestSaveOver refuses to save over what the writer has not read.
func TestSaveOver(t *testing.T) {
	path := filepath.Join(t.TempDir(), "user.cfg")
	for _, c := range []struct {
		read, text, want string
		changed          bool
	}{
		{"", "a", "a", false},
		{"", "b", "a", true},
		{"x", "b", "a", true},
		{"a", "b", "b", false},
	} {
		err := At(filepath.Dir(path)).SaveOver("user.cfg", []byte(c.read), []byte(c.text))
		if got, _ := os.ReadFile(path); string(got) != c.want || errors.Is(err, ErrChanged) != c.changed || !c.changed && err != nil {
			t.Errorf("%q over %q: %q, %v", c.text, c.read, got, err)
		}
	}
	if names, _ := os.ReadDir(filepath.Dir(path)); len(names) != 1 {
		t.Errorf("left behind: %v", names)
	}
}

// TestEditBeginsAgain changes a file while it is edited.
func TestEditBeginsAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "user.cfg")
	asked := 0
	err := At(filepath.Dir(path)).Edit(t.Context(), "user.cfg", func(old []byte) ([]byte, error) {
		if asked++; asked == 1 {
			if err := At(filepath.Dir(path)).Save("user.cfg", []byte("theirs ")); err != nil {
				t.Fatal(err)
			}
		}
		return append(old, "ours"...), nil
	})
	if got, _ := os.ReadFile(path); string(got) != "theirs ours" || asked != 2 || err != nil {
		t.Errorf("%q after %d tries, %v", got, asked, err)
	}
}

// TestNameStaysHere keeps the name one that is not replicated.
func TestNameStaysHere(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	var failed *os.LinkError // tells the name
	if err := At(dir).Save("x", nil); !errors.As(err, &failed) {
		t.Fatal(err)
	}
	if name := filepath.Base(failed.Old); !layout.IsTemporary(name) {
		t.Errorf("%s would be replicated", name)
	}
}
