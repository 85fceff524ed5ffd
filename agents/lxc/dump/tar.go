package dump

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/lxc/hold"
	"etcpve/cfs/format/render"
)

// tarred is a backup in an archive of tar.
type tarred struct {
	*work
	to io.Writer
}

func (t tarred) about(settings, firewall string) error {
	if err := os.MkdirAll(filepath.Join(t.with(), "etc/vzdump"), 0o755); err != nil {
		return err
	}
	for name, text := range map[string]string{"pct.conf": settings, "pct.fw": firewall} {
		if err := os.WriteFile(filepath.Join(t.with(), "etc/vzdump", name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (t tarred) files(ctx context.Context, s hold.Stage) error {
	began, to := time.Now(), &countingWriter{Writer: t.to}
	if err := t.play(ctx, s, hold.Tars, to); err != nil {
		return err
	}
	// Monitors such as Checkmk take the bandwidth from this line, which has the form of tar --totals.
	size := func(bytes float64) string { return strings.ReplaceAll(render.Bytes(bytes, 1), " ", "") }
	t.Log.Printf("Total bytes written: %d (%s, %s/s)", to.bytes, size(float64(to.bytes)), size(float64(to.bytes)/max(time.Since(began).Seconds(), 0.001)))
	return nil
}

type countingWriter struct {
	io.Writer
	bytes int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.bytes += int64(n)
	return n, err
}
