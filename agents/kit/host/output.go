package host

import (
	"cmp"
	"errors"
	"io"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"
)

// errStillOpen says that a program has ended, but another process can still write to its output.
var errStillOpen = errors.New("a process that it started keeps its output open")

// runInto runs cmd and passes on all that it writes, however slow the writers or this process are.
// Left to os/exec, what is still in a pipe would be lost waitDelay after the program's end.
// If stderr is nil, standard error goes to stdout too. With sparesJobs, what the program's background jobs
// write later is read and discarded, because they would otherwise die of SIGPIPE.
func runInto(cmd *exec.Cmd, stdout, stderr io.Writer, sparesJobs bool) error {
	out, err := newOutlet(stdout, sparesJobs)
	if err != nil {
		return err
	}
	complaints := &outlet{file: out.file}
	if stderr != nil {
		complaints, err = newOutlet(stderr, sparesJobs)
	}
	if err == nil {
		cmd.Stdout, cmd.Stderr = out.file, complaints.file
		err = cmd.Run()
	}
	out.limit()
	complaints.limit()
	_ = complaints.wait() // standard error only explains a failure
	return cmp.Or(err, out.wait())
}

// An outlet is a file through which a program writes to an io.Writer.
type outlet struct {
	file   *os.File   // what the program gets
	pipe   *os.File   // its other end; nil if the writer is that file itself
	copied chan error // the result of copying from pipe
}

// newOutlet starts to copy to the writer. Its caller has to call limit and wait, also after an error.
func newOutlet(to io.Writer, sparesJobs bool) (*outlet, error) {
	if file, ok := to.(*os.File); ok {
		return &outlet{file: file}, nil
	}
	r, w, err := os.Pipe()
	if err != nil {
		return &outlet{}, err
	}
	o := &outlet{file: w, pipe: r, copied: make(chan error, 1)}
	go func() {
		defer r.Close() // a program that nobody listens to any more is told so
		err := copyPipe(to, r)
		o.copied <- err
		if sparesJobs && errors.Is(err, errStillOpen) {
			_, _ = io.Copy(io.Discard, r) // ends with the last process that has the pipe
		}
	}()
	return o, nil
}

// limit gives the descendants of the ended program waitDelay to close the pipe.
func (o *outlet) limit() {
	if o.pipe != nil {
		o.file.Close()
		_ = o.pipe.SetReadDeadline(time.Now().Add(waitDelay)) // it may be closed
	}
}

// wait returns when the writer has all of the output.
func (o *outlet) wait() error {
	if o.pipe == nil {
		return nil
	}
	return <-o.copied
}

// copyPipe copies a program's output to the writer. If the pipe's read deadline passes first, it still copies
// the bytes that are buffered in the pipe, and returns errStillOpen if a process can write more.
func copyPipe(to io.Writer, pipe *os.File) error {
	from := &untilDeadline{pipe: pipe}
	if _, err := io.Copy(to, from); err != nil || !from.passed {
		return err
	}
	fd := int(pipe.Fd())
	state := []unix.PollFd{{Fd: int32(fd)}}
	_, err := unix.Poll(state, 0)
	for err == unix.EINTR {
		_, err = unix.Poll(state, 0)
	}
	if err != nil {
		return err
	}
	held, err := unix.IoctlGetInt(fd, unix.TIOCINQ)
	if err := cmp.Or(err, pipe.SetReadDeadline(time.Time{})); err != nil {
		return err
	}
	if _, err := io.CopyN(to, pipe, int64(held)); err != nil || state[0].Revents&unix.POLLHUP != 0 {
		return err
	}
	return errStillOpen
}

// untilDeadline reads a pipe, and returns io.EOF when the pipe's read deadline has passed.
type untilDeadline struct {
	pipe   *os.File
	passed bool
}

func (r *untilDeadline) Read(b []byte) (int, error) {
	n, err := r.pipe.Read(b)
	if r.passed = errors.Is(err, os.ErrDeadlineExceeded); r.passed {
		err = io.EOF
	}
	return n, err
}
