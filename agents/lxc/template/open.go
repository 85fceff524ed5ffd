package template

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/host"
)

// plain undoes the compression of an archive. Stop has to be called unless there is an error.
func plain(ctx context.Context, from io.Reader) (archive io.Reader, stop func(), err error) {
	b := bufio.NewReaderSize(host.ReaderUntil(ctx, from), 1<<16)
	first, err := b.Peek(compressed.HeadSize)
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("the file is not an archive: %w", err)
	case string(first[:4]) == "VMA\x00":
		return nil, nil, errors.New("the file is the backup of a VM: restore it with qmrestore")
	}
	return compressed.Open(ctx, b)
}
