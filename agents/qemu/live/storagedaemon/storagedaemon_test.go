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

func TestCommandsShareAConnection(t *testing.T) {
	if _, err := exec.LookPath("qemu-storage-daemon"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	d := Daemon{Control: filepath.Join(dir, "control")}
	if err := d.Start(t.Context(), confine.Files{Write: []string{dir}}); err != nil {
		t.Fatal(err)
	}
	first := d.monitor
	if err := d.Talk(t.Context(), "no-such-command", nil, nil); err == nil {
		t.Error("an unknown command succeeds")
	}
	if err := d.Talk(t.Context(), "query-jobs", nil, nil); err != nil || d.monitor != first {
		t.Errorf("the next command: error %v, a new connection: %t", err, d.monitor != first)
	}
	if err := d.End(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(d.Control); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the socket after the end: %v, want it removed", err)
	}
}
