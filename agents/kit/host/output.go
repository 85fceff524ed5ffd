package host

import (
	"cmp"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"time"
)

// runInto runs cmd and passes its output on, however long the writer takes for it. Left to
// os/exec, what is still in the pipe would be lost waitDelay after the program's end.
func runInto(cmd *exec.Cmd, to io.Writer, withStderr bool) error {
	connect := func(file *os.File) {
		if cmd.Stdout = file; withStderr {
			cmd.Stderr = file
		}
	}
	if file, ok := to.(*os.File); ok {
		connect(file)
		return cmd.Run()
	}
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	connect(w)
	err = cmd.Start()
	w.Close()
	if err != nil {
		return err
	}
	from, copied := &rest{pipe: r}, make(chan error, 1)
	go func() {
		_, err := io.Copy(to, from)
		r.Close() // a program that nobody listens to any more is told so
		copied <- err
	}()
	err = cmd.Wait()
	from.hasEnded.Store(true)
	from.limit()
	return cmp.Or(err, <-copied)
}

// A rest is the pipe of a program. After its end, its descendants are not waited for long.
type rest struct {
	pipe     *os.File
	hasEnded atomic.Bool
}

func (r *rest) limit() { _ = r.pipe.SetReadDeadline(time.Now().Add(waitDelay)) } // it may be closed

func (r *rest) Read(b []byte) (int, error) {
	if r.hasEnded.Load() {
		r.limit()
	}
	return r.pipe.Read(b)
}
