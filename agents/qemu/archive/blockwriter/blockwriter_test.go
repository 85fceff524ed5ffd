package blockwriter

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
)

func TestVolumesOfAnyFormatAreWritten(t *testing.T) {
	for _, program := range []string{"qemu-img", "qemu-nbd", "qemu-io"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	for _, format := range []string{"raw", "qcow2", "vmdk"} {
		t.Run(format, func(t *testing.T) {
			sockets := t.TempDir()
			t.Setenv("TMPDIR", sockets)
			path := filepath.Join(t.TempDir(), "disk")
			run := func(argv ...string) string {
				t.Helper()
				out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
				if err != nil {
					t.Fatalf("%q: %v: %s", argv, err, out)
				}
				return string(out)
			}
			run("qemu-img", "create", "-q", "-f", format, path, "1M")
			w, err := Open(t.Context(), host.System{}, "driver="+format+",file.driver=file,file.filename="+path, confine.Files{Write: []string{path}})
			if err != nil {
				t.Fatal(err)
			}
			if left, err := os.ReadDir(sockets); err != nil || len(left) > 0 {
				t.Errorf("a program that is killed now leaves %v, %v", left, err)
			}
			if _, err := w.WriteAt([]byte(strings.Repeat("a", 4096)), 65536); err != nil {
				t.Error(err)
			}
			_, err = w.WriteAt(make([]byte, 4096), 1<<20)
			if err = errors.Join(err, w.Flush()); err == nil || !strings.Contains(err.Error(), "write 4096 bytes at 1048576") {
				t.Errorf("what lies outside was written: %v", err)
			}
			for i := range int64(3 * atOnce) {
				if _, err := w.WriteAt(bytes.Repeat([]byte{byte(i)}, 512), 1<<19+i*512); err != nil {
					t.Error(err)
				}
			}
			if err := w.Close(); err != nil {
				t.Error(err)
			}
			look := []string{"qemu-io", "-r", "-f", format, "-c", "read -P 97 65536 4096", "-c", "read -P 0 0 65536"}
			for i := range 3 * atOnce {
				look = append(look, "-c", fmt.Sprintf("read -P %d %d 512", i, 1<<19+i*512))
			}
			if said := run(append(look, path)...); strings.Contains(said, "failed") {
				t.Error(said)
			}
		})
	}
}

func TestOverlappingWritesKeepTheirOrder(t *testing.T) {
	if _, err := exec.LookPath("qemu-nbd"); err != nil {
		t.Skip(err)
	}
	const places = 32
	path := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(path, make([]byte, places*most), 0o600); err != nil {
		t.Fatal(err)
	}
	w, err := Open(t.Context(), host.System{}, "driver=raw,file.driver=file,file.filename="+path, confine.Files{Write: []string{path}})
	if err != nil {
		t.Fatal(err)
	}
	for i := range int64(places) { // a small write tends to overtake a large one
		_, e1 := w.WriteAt(bytes.Repeat([]byte("a"), most), i*most)
		_, e2 := w.WriteAt(bytes.Repeat([]byte("b"), 4096), (i+1)*most-4096)
		err = errors.Join(err, e1, e2)
	}
	err = errors.Join(err, w.Close())
	data, _ := os.ReadFile(path)
	if got := bytes.Count(data, []byte("b")) / 4096; got != places || err != nil {
		t.Errorf("%d of %d later writes have survived: %v", got, places, err)
	}
}

func TestVolumesThatCannotBeOpened(t *testing.T) {
	if _, err := exec.LookPath("qemu-nbd"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	if _, err := Open(t.Context(), host.System{}, "driver=raw,file.driver=file,file.filename=/no/such/file", confine.Files{}); err == nil || !strings.Contains(err.Error(), "No such file") {
		t.Error(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}
