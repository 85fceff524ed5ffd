package host_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/kit/host"
)

func TestAPipeIsWaitedForNoLongerThanItsContext(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	read := func(what string) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		f, err := host.Open(ctx, path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if text, _ := io.ReadAll(f); len(text) > 0 || ctx.Err() == nil {
			t.Errorf("%s: %q, %v", what, text, ctx.Err())
		}
	}
	read("without a writer")
	writer, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	read("with a silent one")
}
