package storagetest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// A Marker is a file outside of all storages that no image may lead to. The kernel reports whoever opens it.
type Marker struct {
	Path   string
	t      testing.TB
	events int // inotify
}

var markerContent = bytes.Repeat([]byte("MARKER\n\x00"), 1<<17)

// NewMarker makes one of 1 MiB.
func NewMarker(t testing.TB) *Marker {
	t.Helper()
	m := &Marker{Path: filepath.Join(t.TempDir(), "MARKER"), t: t}
	err := os.WriteFile(m.Path, markerContent, 0o600)
	if err == nil {
		m.events, err = unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	}
	if err == nil {
		t.Cleanup(func() { unix.Close(m.events) })
		_, err = unix.InotifyAddWatch(m.events, m.Path, unix.IN_OPEN|unix.IN_ACCESS|unix.IN_MODIFY)
	}
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// Images writes images into a directory that name the marker, as their backing file, their data
// file and an extent, and returns their names.
func (m *Marker) Images(dir string) []string {
	m.t.Helper()
	names := []string{"backing.qcow2", "data.qcow2", "extent.vmdk"}
	at := func(i int) string { return filepath.Join(dir, names[i]) }
	data := filepath.Join(m.t.TempDir(), "data")
	descriptor := fmt.Sprintf("# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType=\"monolithicFlat\"\nRW 2048 FLAT %q 0\n", m.Path)
	err := errors.Join(
		os.MkdirAll(dir, 0o755),
		exec.Command("qemu-img", "create", "-q", "-u", "-f", "qcow2", "-F", "raw", "-b", m.Path, at(0), "1M").Run(),
		exec.Command("qemu-img", "create", "-q", "-f", "qcow2", "-o", "data_file_raw=on,data_file="+data, at(1), "1M").Run(),
		exec.Command("qemu-img", "amend", "-f", "qcow2", "-o", "data_file="+m.Path, at(1)).Run(),
		os.WriteFile(at(2), []byte(descriptor), 0o600),
	)
	if err != nil {
		m.t.Fatal(err)
	}
	return names
}

// Opened reports whether anybody has opened the marker since the last call.
func (m *Marker) Opened() bool {
	n, _ := unix.Read(m.events, make([]byte, 1<<16)) // EAGAIN for none
	return n > 0
}

// CheckUntouched fails the test if the marker was opened or changed.
func (m *Marker) CheckUntouched() {
	m.t.Helper()
	if m.Opened() {
		m.t.Error("the marker was opened")
	}
	if content, err := os.ReadFile(m.Path); err != nil || !bytes.Equal(content, markerContent) {
		m.t.Errorf("the marker was changed: %v", err)
	}
	m.Opened() // by this check
}
