package qemu

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/firmware"
	"etcpve/fixtures/long"
	"etcpve/fixtures/ovmf"
)

// pipeConsole returns a console for all runs of a VM, and the line of its configuration. A socket
// would hold only some 280 characters, since QEMU sends each by itself. If the test reads late, the
// firmware's output then times out, and its shell exits.
func (n *node) pipeConsole() (c *console, line string) {
	n.Helper()
	path := filepath.Join(n.TempDir(), "console")
	open := func(suffix string) *os.File {
		n.must(syscall.Mkfifo(path+suffix, 0o600))
		pipe, err := os.OpenFile(path+suffix, os.O_RDWR, 0)
		n.must(err)
		return pipe
	}
	input := open(".in")
	n.Cleanup(func() { input.Close() })
	return n.readConsole(input, open(".out")), "args: -serial pipe:" + path
}

// shell runs a command of the UEFI shell and waits for its end.
func (n *node) shell(c *console, command string) {
	n.Helper()
	_, err := fmt.Fprintf(c, "\r%s\recho status=%%lasterror%%\r", command)
	n.must(err)
	n.awaitLine(c, "status=0x0")
}

func (n *node) switchOff() {
	n.Helper()
	n.power(power.Stopped)
	n.awaitStatus("guest", "stopped")
}

// TestAnOldEFIDiskSurvivesTheUpgradeToDebian13 saves the memory of a VM with the 2 MB firmware, takes
// that firmware away, resumes the VM, adds a boot entry, and has the 4 MB firmware find the entry.
func TestAnOldEFIDiskSurvivesTheUpgradeToDebian13(t *testing.T) {
	long.Test(t, "linux-guests")
	n := newNode(t)
	ovmf.Read(t, filepath.Join(firmware.Dir, "OVMF_CODE.fd"))
	saved := n.image("vm-100-state.raw")
	n.must(exec.Command("qemu-img", "create", "-f", "qcow2", filepath.Join(n.images, "images/100/vm-100-disk-0.qcow2"), "128K").Run())
	c, serial := n.pipeConsole()
	n.conf("machine: pc-q35-7.1", "memory: 128", "bios: ovmf", "vga: none", serial, "startup: down=0", "efidisk0: local:100/vm-100-disk-0.qcow2,size=128K")
	n.begin()
	n.power(power.Running)
	n.awaitLine(c, "UEFI Interactive Shell")
	n.shell(c, "ver")
	n.awaitStatus("guest", "running")
	saving, err := state.Begin(t.Context(), state.Talker(n.agent.talker(100)), cmdline.PrivateFile(n.run, 100, "save"), filepath.Join(n.images, "images/100/vm-100-state.raw"))
	n.must(err)
	n.must(saving.Finish(t.Context()))
	n.switchOff()
	n.stop()

	n.firmware = t.TempDir()
	builds, _ := filepath.Glob(filepath.Join(firmware.Dir, "*_4M*"))
	for _, build := range builds {
		n.must(os.Symlink(build, filepath.Join(n.firmware, filepath.Base(build))))
	}
	n.begin()
	n.await("the notice of the conversion", func() bool { return strings.Contains(n.status("warning"), "the next boot converts the EFI disk") })
	n.must(os.WriteFile(cmdline.RunFile(n.run, 100, ResumeExt), fmt.Appendf(nil, `{"volume":%q}`, saved), 0o600))
	n.power(power.Running)
	n.awaitStatus("guest", "running")
	n.shell(c, "setvar Boot0042 -nv -bs -rt =0100000016004b00650070007400000002010c00d041030a000000000101060000107fff0400") // "Kept"
	n.shell(c, "setvar BootNext -nv -bs -rt =4200")
	n.switchOff()

	n.power(power.Running)
	n.awaitLine(c, `Boot0042 "Kept"`)
	n.awaitStatus("guest", "running")
	n.settled()
	conf, err := os.ReadFile(n.tree.Path("nodes/n1/qemu-server/100.conf"))
	if want := "efidisk0: local:100/vm-100-disk-0.qcow2,efitype=4m,size=528K\n"; err != nil || !strings.Contains(string(conf), want) {
		t.Errorf("got the file %s, %v; want %s in it", conf, err, want)
	}
	if got := n.status("warning"); !strings.Contains(got, "the original is kept in") || strings.Contains(got, "next boot") {
		t.Errorf("got the warnings %q, want only that of the conversion", got)
	}
}
