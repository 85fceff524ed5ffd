package storagedaemon

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/kit/confine"
	"etcpve/fixtures/await"
)

func TestStartReportsWhyTheDaemonExited(t *testing.T) {
	if _, err := exec.LookPath("qemu-storage-daemon"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	d := Daemon{Control: filepath.Join(dir, "control")}
	err := d.Start(t.Context(), confine.Files{Write: []string{dir}}, "--blockdev", "driver=file,node-name=a,filename="+Escape(dir)+"/missing.raw")
	if err == nil || !strings.Contains(err.Error(), "has exited") || !strings.Contains(err.Error(), "missing.raw") {
		t.Errorf("Start with a missing image: %v, want the daemon's own message", err)
	}
}

// A daemon that does not greet would keep its volumes locked.
func TestStartEndsADaemonThatDoesNotGreet(t *testing.T) {
	dir := t.TempDir()
	d := Daemon{Control: filepath.Join(dir, "control")}
	pidFile := filepath.Join(dir, "pid")
	if err := os.WriteFile(filepath.Join(dir, "qemu-storage-daemon"), []byte("#!/bin/sh\necho $$ >"+pidFile+"\nexec sleep 600\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	started := make(chan error, 1)
	go func() { started <- d.Start(t.Context(), confine.Files{Write: []string{dir}}) }()
	var pid int
	await.True(t, "the daemon runs", func() bool {
		text, _ := os.ReadFile(pidFile)
		pid, _ = strconv.Atoi(strings.TrimSpace(string(text)))
		return pid != 0
	})
	listener, err := net.Listen("unix", d.Control)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	client.Close()
	if err := <-started; err == nil {
		t.Error("Start succeeds without a greeting")
	}
	if err := syscall.Kill(pid, 0); err != syscall.ESRCH {
		t.Errorf("signal 0 to the daemon after Start has failed: %v, want ESRCH", err)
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
