package tpm

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/qemu/machine/cmdline"
)

func TestAWriteExcludesOtherWritersButNoReader(t *testing.T) {
	dir := t.TempDir()
	w := writer{socket: filepath.Join(dir, "s"), volume: cmdline.Volume{Path: filepath.Join(dir, "state.qcow2"), Format: "qcow2"}}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(exec.Command("qemu-img", "create", "-f", "qcow2", w.volume.Path, "4M").Run())
	must(os.WriteFile(w.socket+copyExt, []byte("state"), 0o600))
	for flags, isWriter := range map[string]bool{"-f qcow2": true, "-f qcow2 -r": false} {
		argv := append(strings.Fields(flags), w.volume.Path)
		lock, err := excludeWriters(w.volume.Path)
		must(err)
		if out, err := exec.Command("qemu-io", append(argv, "-c", "length")...).CombinedOutput(); (err != nil) != isWriter {
			t.Errorf("qemu-io %s during a write: %v: %s", flags, err, out)
		}
		must(lock.Close())

		other := exec.Command("qemu-io", argv...)
		in, err := other.StdinPipe()
		must(err)
		out, err := other.StdoutPipe()
		must(err)
		must(other.Start())
		fmt.Fprintln(in, "length")
		_, err = bufio.NewReader(out).ReadString('\n') // it has opened the image
		must(err)
		w.release()
		if err := w.save(t.Context()); (err != nil) != isWriter {
			t.Errorf("a write during qemu-io %s: %v", flags, err)
		}
		must(in.Close())
		must(other.Wait())
	}
}
