package host

import (
	"context"
	"os"
	"syscall"
	"time"
)

// Open opens a file that may be a named pipe. When ctx ends, so does the wait for its writer, and
// that for what it writes.
func Open(ctx context.Context, path string) (*os.File, error) {
	opened := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		for {
			if info, err := os.Stat(path); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
				return
			}
			if writer, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil {
				writer.Close()
			}
			select {
			case <-opened:
				return
			case <-time.After(exitPoll): // the reader had not begun to wait
			}
		}
	})
	f, err := os.Open(path)
	stop()
	close(opened)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = f.SetReadDeadline(time.Now()) }) // other files have none, and need none
	}
	return f, err
}
