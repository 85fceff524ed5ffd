package tools

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// locate returns a path by which the agent finds what an argument names: a file of this machine, or
// standard input for "-". A volume stays as it is. Done has to be called unless there is an error.
func locate(name string, in io.Reader) (path string, done func(), err error) {
	done = func() {}
	if name == "-" {
		if path, ok := pathOf(in); ok {
			return path, done, nil
		}
		return relay(in)
	}
	if _, err := os.Stat(name); err != nil {
		return name, done, nil
	}
	path, err = filepath.Abs(name)
	return path, done, err
}

// pathOf returns the path of an input that is a regular file.
func pathOf(in io.Reader) (string, bool) {
	f, ok := in.(*os.File)
	if !ok {
		return "", false
	}
	path, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", f.Fd())) // else nothing is found below
	open, err := f.Stat()
	named, e := os.Stat(path)
	return path, err == nil && e == nil && open.Mode().IsRegular() && os.SameFile(open, named)
}

// relay hands an input on through a named pipe. The agent's service lacks the capability to open
// /proc/PID/fd of a process that may do more than itself.
func relay(in io.Reader) (path string, done func(), err error) {
	if in == nil {
		return "", nil, errors.New("there is no standard input")
	}
	path, remove, err := NamedPipe("stdin")
	if err != nil {
		return "", nil, err
	}
	go func() { // ends with the input, or with the tool
		if to, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
			_, _ = io.Copy(to, in) // the agent tells of an archive that ends early
			to.Close()
		}
	}()
	return path, func() { _ = remove() }, nil // the work is done by then, and its result counts
}

// NamedPipe makes a pipe between a tool and the agent, in a temporary directory of its own.
func NamedPipe(name string) (path string, remove func() error, err error) {
	dir, err := os.MkdirTemp("", "etcpve-")
	if err != nil {
		return "", nil, err
	}
	path = filepath.Join(dir, name)
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		return "", nil, errors.Join(err, os.Remove(dir))
	}
	return path, func() error { return os.RemoveAll(dir) }, nil
}
