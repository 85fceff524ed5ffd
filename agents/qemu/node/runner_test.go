package node

import (
	"os"
	"os/exec"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/fixtures/await"
)

func TestAVMWithAnEmptyPIDFileIsAliveAndCanBeKilled(t *testing.T) {
	n, qemu := Node{RunDir: t.TempDir()}, exec.CommandContext(t.Context(), "sleep", "infinity")
	if err := qemu.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = qemu.Wait() }) // it is killed
	process, err := host.Proc.Find(qemu.Process.Pid)
	if err == nil {
		err = record.Dir(n.RunDir).Save(100, record.Record{Process: process})
	}
	if err == nil {
		err = os.WriteFile(cmdline.RunFile(n.RunDir, 100, "pid"), nil, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if !n.Alive(100) {
		t.Error("the VM counts as stopped")
	}
	if err := n.Kill(100); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the process has ended", func() bool { return !host.Proc.Alive(process) })
}
