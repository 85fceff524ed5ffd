package compressed

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/confine"
)

type opener func(context.Context, io.Reader) (io.Reader, func(), error)

func readAll(t *testing.T, open opener, file []byte) ([]byte, error) {
	plain, stop, err := open(t.Context(), bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	defer stop()
	return io.ReadAll(plain)
}

func TestEveryCompressionIsReadWholeOrNotAtAll(t *testing.T) {
	content := make([]byte, 300_000)
	rand.NewChaCha8([32]byte{}).Read(content[100:])
	for ending, program := range map[string]string{"": "cat", "gz": "gzip", "zst": "zstd", "bz2": "bzip2", "lzo": "lzop", "xz": "xz"} {
		cmd := exec.Command(program)
		cmd.Stdin = bytes.NewReader(content)
		file, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v; it is in the list of contrib/setup", program, err)
		}
		if got := Ending(file[:HeadSize]); got != ending {
			t.Errorf("%s: the ending is %q", program, got)
		}
		for name, open := range map[string]opener{"Open": Open, "OpenLarge": OpenLarge} {
			if got, err := readAll(t, open, file); err != nil || !bytes.Equal(got, content) {
				t.Errorf("%s of %s: %d bytes, %v", name, program, len(got), err)
			}
			if ending == "" {
				continue
			}
			_, err := readAll(t, open, file[:len(file)/2])
			if err == nil || name == "OpenLarge" && !strings.HasPrefix(causeOfTruncation(err), program) {
				t.Errorf("%s of half of %s: %v", name, program, err)
			}
		}
	}
}

// causeOfTruncation returns the text of the cause in a TruncatedError, and "" for other errors.
func causeOfTruncation(err error) string {
	if truncated, ok := errors.AsType[TruncatedError](err); ok {
		return truncated.Cause.Error()
	}
	return ""
}

func TestAProgramThatFailsIsTheCause(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "lzop"), []byte("#!/bin/sh\necho it is broken >&2\nexit 3\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if _, err := readAll(t, OpenLarge, []byte("\x89LZOmore")); !strings.Contains(causeOfTruncation(err), "it is broken") {
		t.Errorf("%v", err)
	}
}

func TestAProgramCannotOpenFiles(t *testing.T) {
	if err := confine.Unavailable(); err != nil {
		t.Skip(err)
	}
	dir, secret := t.TempDir(), filepath.Join(t.TempDir(), "secret")
	err := errors.Join(os.WriteFile(secret, []byte("password"), 0o600), os.WriteFile(filepath.Join(dir, "xz"), []byte("#!/bin/sh\ncat "+secret+"\n"), 0o755))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if text, err := readAll(t, Open, []byte("\xfd7zXZ\x00more")); len(text) > 0 || !strings.Contains(causeOfTruncation(err), "Permission denied") {
		t.Errorf("the program has read %q, with the error %v", text, err)
	}
}

func TestAMissingProgramIsNamed(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for mark, program := range map[string]string{"\x28\xb5\x2f\xfd": "zstd", "\x1f\x8b\x08\x00": "gzip", "\x89LZO": "lzop"} {
		_, err := readAll(t, OpenLarge, []byte(mark+"more"))
		if want := "is compressed, but the program '" + program + "' to unpack it is missing: install the package " + program; err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if text, err := readAll(t, OpenLarge, []byte("VMA\x00 needs none")); string(text) != "VMA\x00 needs none" || err != nil {
		t.Errorf("%q, %v", text, err)
	}
}
