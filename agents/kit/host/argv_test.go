package host

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A launcher such as taskset replaces itself with QEMU. An agent that missed its arguments
// at that moment would start the VM a second time.
func TestArgvIsCompleteWhileAProcessExecutesAnotherProgram(t *testing.T) {
	script := filepath.Join(t.TempDir(), "again")
	if err := os.WriteFile(script, []byte(`exec /bin/sh "$0" "$@"`), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/bin/sh", script, strings.Repeat("x", 40<<10), "last")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	p, err := Proc.Find(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 300 {
		argv, err := Proc.Argv(p)
		if err != nil || len(argv) != 4 || argv[3] != "last" {
			t.Fatalf("reading %d: got %d arguments and error %v, want all 4", i, len(argv), err)
		}
	}
}
