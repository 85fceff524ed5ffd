// Package confine restricts a program with Landlock to the files that it is given, plus those that
// every program needs: libraries, name resolution and /dev/null.
package confine

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// Files are all that a confined program may open besides the system's own. A directory stands for
// everything below it. Paths that do not exist when the program starts are left out, and nothing
// can be added later.
type Files struct {
	Read    []string `json:"read,omitempty"`
	Write   []string `json:"write,omitempty"`   // also read; in a directory, files may be created and removed
	Connect []string `json:"connect,omitempty"` // sockets that other programs listen on
	Listen  []string `json:"listen,omitempty"`  // directories in which it may create sockets, but remove none

	Programs []string `json:"programs,omitempty"` // that it runs from outside of the system's directories
}

// With returns these files and others, as a command wants them.
func (f Files) With(others ...Files) *Files {
	for _, o := range others {
		f.Read, f.Write = slices.Concat(f.Read, o.Read), slices.Concat(f.Write, o.Write)
		f.Connect, f.Listen = slices.Concat(f.Connect, o.Connect), slices.Concat(f.Listen, o.Listen)
		f.Programs = slices.Concat(f.Programs, o.Programs)
	}
	return &f
}

// ReadOnly returns the same files without the right to change any.
func (f Files) ReadOnly() Files {
	f.Read, f.Write = slices.Concat(f.Read, f.Write), nil
	return f
}

// Create makes an empty file unless it exists: a confined program can only be given files that do.
func Create(path string, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY|unix.O_NONBLOCK, mode)
	if err != nil {
		return err
	}
	return f.Close()
}

// What every program may use. Nothing here is secret or belongs to a guest.
var (
	systemPrograms = []string{"/bin", "/sbin", "/lib", "/lib64", "/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/local/bin", "/usr/local/lib"}
	systemFiles    = Files{
		Read: []string{
			"/usr/share", "/usr/local/share", "/etc/ld.so.cache", "/etc/localtime", "/etc/passwd", "/etc/group",
			"/etc/nsswitch.conf", "/etc/host.conf", "/etc/hosts", "/etc/resolv.conf", "/etc/gai.conf", "/etc/services", "/run/systemd/resolve",
			"/etc/gnutls", "/etc/gcrypt", "/etc/ssl/certs", "/etc/ssl/openssl.cnf", "/etc/qemu",
			"/proc/cpuinfo", "/proc/meminfo", "/proc/sys/crypto", "/proc/sys/vm", "/dev/random", "/dev/urandom",
			"/sys/block", "/sys/bus", "/sys/class", "/sys/dev", "/sys/devices", "/sys/kernel/mm", "/sys/module",
		},
		Write:   []string{"/dev/null", "/dev/zero"},
		Connect: []string{"/run/systemd/resolve"},
	}
)

// installation returns a program with the libraries and data beside it, wherever it is installed.
func installation(program string) []string {
	path, err := exec.LookPath(program)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return nil // running it reports that
	}
	dir := filepath.Dir(path)
	if filepath.Base(dir) != "bin" {
		return []string{path}
	}
	return []string{path, filepath.Join(dir, "../lib"), filepath.Join(dir, "../share")}
}

// Unavailable returns why this kernel confines nothing, or nil if it does.
func Unavailable() error {
	_, err := landlockVersion()
	switch {
	case errors.Is(err, unix.ENOSYS):
		return errors.New("the kernel was built without Landlock")
	case errors.Is(err, unix.EOPNOTSUPP):
		return errors.New("the kernel was booted without Landlock: add it to lsm=")
	case err != nil:
		return fmt.Errorf("the kernel does not allow Landlock: %w", err)
	}
	return nil
}

// OnThread calls start on a new thread that is confined to the files.
// Processes that start creates inherit the confinement; the thread ends when start returns.
// Without Landlock they run unconfined.
func (f Files) OnThread(start func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // the main thread would never end
			defer runtime.UnlockOSThread()
			done <- f.OnThread(start)
			return
		}
		if err := f.restrictThread(); err != nil {
			done <- fmt.Errorf("confine: %w", err)
			return
		}
		done <- start()
	}()
	return <-done
}

func (f Files) restrictThread() error {
	if Unavailable() != nil {
		return nil
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return os.NewSyscallError("prctl", err)
	}
	programs := systemPrograms
	for _, program := range f.Programs {
		programs = slices.Concat(programs, installation(program))
	}
	if err := enforce(*systemFiles.With(f), programs); err != nil {
		return err
	}
	return denySystemCalls()
}
