package storagedaemon

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"etcpve/agents/kit/confine"
)

func TestMuteDaemonIsReplaced(t *testing.T) {
	program, err := exec.LookPath("qemu-storage-daemon")
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	d := Daemon{Control: filepath.Join(dir, "control")}
	muteOnce := fmt.Sprintf("#!/bin/sh\n[ -e \"$0.ran\" ] && exec %s \"$@\"\n: >\"$0.ran\"\n: >%s; exec sleep 600\n", program, d.Control)
	if err := os.WriteFile(filepath.Join(dir, "qemu-storage-daemon"), []byte(muteOnce), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if err := errors.Join(d.Start(t.Context(), confine.Files{Write: []string{dir}}), d.Talk(t.Context(), "query-jobs", nil, nil), d.End(t.Context())); err != nil {
		t.Error(err)
	}
}
