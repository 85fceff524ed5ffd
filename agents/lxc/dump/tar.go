package dump

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"etcpve/agents/lxc/hold"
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
	return t.play(ctx, s, hold.Tars, t.to)
}
