package dump

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"etcpve/agents/kit/tunnel"
	"etcpve/agents/lxc/hold"
)

// with is the directory of what the archiving program needs beside the container's files.
func (w *work) with() string { return filepath.Join(w.dir, "with") }

// play has the files of a stage archived in one of the forms that [hold.Itself] has.
func (w *work) play(ctx context.Context, s hold.Stage, form string, to io.Writer) error {
	if err := errors.Join(os.MkdirAll(w.with(), 0o700), w.give(w.with())); err != nil {
		return err
	}
	s.Beside = w.with()
	s.Argv = append([]string{hold.Itself, form, hold.Here, hold.There, strconv.Itoa(w.how.Entries)}, w.how.Exclude...)
	return s.Play(ctx, w.program, tunnel.Paced(ctx, to, w.how.Limit<<10))
}
