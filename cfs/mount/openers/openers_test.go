package openers

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func fileOf(t *testing.T, f *os.File) File {
	t.Helper()
	var s unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &s); err != nil {
		t.Fatal(err)
	}
	return File{Device: s.Dev, Inode: s.Ino}
}

func TestWhoHoldsAFile(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	at := fileOf(t, f)
	self := uint32(os.Getpid())
	if !at.isHeldBy(self) {
		t.Error("an open file is not held")
	}
	if at.IsHeld() {
		t.Error("a file is held that the next program will not have")
	}
	other := at
	other.Inode = at.Inode + 1
	if other.isHeldBy(self) {
		t.Error("a file is held that nobody has opened")
	}
	other = at
	other.Device++
	if other.isHeldBy(self) {
		t.Error("the same number on another file system is taken for the file")
	}
	child := exec.Command("sleep", "60")
	child.Stdout = f
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	again, err := os.OpenFile(f.Name(), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	f.Close()
	twice := at
	twice.Others = []uint32{uint32(unix.Gettid()), uint32(child.Process.Pid) + 1<<20}
	if !at.isHeldBy(self) || twice.isHeldBy(self) {
		t.Error("what was opened again is taken for what was closed")
	}
	if copied, err := unix.Dup(int(again.Fd())); err != nil || !twice.isHeldBy(self) {
		t.Error("a copy is not seen beside what was opened again", err)
	} else {
		unix.Close(copied)
	}
	again.Close()
	if at.isHeldBy(self) || !at.isHeldBy(uint32(child.Process.Pid)) || !at.IsHeld() {
		t.Error("only the child holds the file now")
	}
	child.Process.Kill()
	child.Wait()
	if at.IsHeld() {
		t.Error("nobody holds the file now")
	}
}

// A file of another namespace may have the same number on another file system.
func TestAnotherNamespacesFilesAreToldApart(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to make a namespace")
	}
	dir := t.TempDir()
	child := exec.Command("unshare", "--mount", "sh", "-c", `mount -t tmpfs none "$0" && exec 1>"$0/f" && echo done >&2 && exec sleep 60`, dir)
	said, err := child.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer child.Process.Kill()
	line := make([]byte, len("done\n"))
	if _, err := io.ReadFull(said, line); err != nil || string(line) != "done\n" {
		t.Fatalf("%q, %v", line, err)
	}
	pid := uint32(child.Process.Pid)
	var s unix.Stat_t
	if err := unix.Stat(fmt.Sprintf("/proc/%d/root%s/f", pid, dir), &s); err != nil {
		t.Fatal(err)
	}
	if at := (File{Device: s.Dev, Inode: s.Ino}); !at.isHeldBy(pid) {
		t.Error("a file of another namespace is not held")
	}
	if at := (File{Device: s.Dev + 1, Inode: s.Ino}); at.isHeldBy(pid) {
		t.Error("a file of another namespace with the same number is taken for the file")
	}
}

// Every Go program has an event descriptor, so a file with its inode number would never count as closed.
func TestAPipeOrSocketWithTheSameNumberIsNotTheFile(t *testing.T) {
	event, e1 := unix.Eventfd(0, unix.EFD_CLOEXEC)
	socket, e2 := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	reader, writer, e3 := os.Pipe()
	file, e4 := os.Open(t.TempDir())
	if err := errors.Join(e1, e2, e3, e4); err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer reader.Close()
	for _, f := range []*os.File{os.NewFile(uintptr(event), "event descriptor"), os.NewFile(uintptr(socket), "socket"), writer} {
		if at := (File{Device: fileOf(t, file).Device, Inode: fileOf(t, f).Inode}); at.isHeldBy(uint32(os.Getpid())) {
			t.Errorf("%s is taken for a file with the inode number %d", f.Name(), at.Inode)
		}
		f.Close()
	}
}

func TestReadersDoNotHold(t *testing.T) {
	f, err := os.Open(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if fileOf(t, f).isHeldBy(uint32(os.Getpid())) {
		t.Error("an open for reading counts")
	}
}

func TestADescription(t *testing.T) {
	for text, want := range map[string]description{
		"pos:\t0\nflags:\t0100001\nmnt_id:\t27\nino:\t9978722\n":           {0o100001, 27, 9978722},
		"pos:\t0\nflags:\t02\nmnt_id:\t9\nino:\t1\neventfd-count: 0\n":     {2, 9, 1},
		"pos:\t0\nflags:\t02\nmnt_id:\t9\nino:\t18446744073709551615\nx\n": {2, 9, 1<<64 - 1},
	} {
		if got, ok := parse([]byte(text)); !ok || got != want {
			t.Errorf("%q: %v, %v", text, got, ok)
		}
	}
	for _, text := range []string{"", "flags:\t02\n", "flags:\tx\nmnt_id:\t1\nino:\t1\n"} {
		if got, ok := parse([]byte(text)); ok {
			t.Errorf("%q was read as %v", text, got)
		}
	}
}

// TestRecentReadsThePresent asks again and again, with other descriptors each time, also
// when the process is another one.
func TestRecentReadsThePresent(t *testing.T) {
	var r Recent
	defer r.Close()
	self := uint32(os.Getpid())
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	at := fileOf(t, f)
	for range 3 {
		if !r.Holds(self, at) {
			t.Error("an open file is not held")
		}
		copied, err := unix.Dup(int(f.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		if !r.Holds(self, at) {
			t.Error("a copy is not seen")
		}
		unix.Close(copied)
		if r.Holds(self, at) {
			t.Error("a file is held that was closed")
		}
		if f, err = os.OpenFile(f.Name(), os.O_WRONLY, 0); err != nil { // most likely with the same number
			t.Fatal(err)
		}
	}
	for range 2 * keptProcesses {
		child := exec.Command("cat")
		child.Stdout = f
		in, err := child.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if !r.Holds(uint32(child.Process.Pid), at) {
				t.Error("a child does not hold what it was given")
			}
		}
		in.Close()
		child.Wait()
		if r.Holds(uint32(child.Process.Pid), at) {
			t.Error("a process that has ended holds a file")
		}
	}
	if len(r.list) > keptProcesses {
		t.Errorf("%d processes are kept", len(r.list))
	}
}

// BenchmarkHeldBy is part of each close of a written file.
func BenchmarkHeldBy(b *testing.B) {
	child := exec.Command("cat")
	for range 8 {
		child.ExtraFiles = append(child.ExtraFiles, os.Stderr)
	}
	in, err := child.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := child.Start(); err != nil {
		b.Fatal(err)
	}
	defer child.Wait()
	defer in.Close()
	at, pid := File{Inode: 1 << 62}, uint32(child.Process.Pid)
	b.Run("once", func(b *testing.B) {
		for b.Loop() {
			at.isHeldBy(pid)
		}
	})
	b.Run("again", func(b *testing.B) {
		var r Recent
		defer r.Close()
		for b.Loop() {
			r.Holds(pid, at)
		}
	})
}

// isHeldBy asks about a process for the first time.
func (f File) isHeldBy(thread uint32) bool {
	var recent Recent
	defer recent.Close()
	return recent.Holds(thread, f)
}
