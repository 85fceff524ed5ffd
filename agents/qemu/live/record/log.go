package record

import (
	"os"
	"strings"

	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/cli"
)

// maxSaid is how much of QEMU's log goes into an error.
const maxSaid = 500

// WholeLog returns what a VM's QEMU wrote to its log since it was started.
func (d Dir) WholeLog(vmid uint32) string {
	content, _ := os.ReadFile(cmdline.RunFile(string(d), vmid, "log")) // there is none before the first start
	return strings.TrimSpace(string(content))
}

// LastLog returns the end of that log for an error message.
func (d Dir) LastLog(vmid uint32) string {
	said := cli.WithoutInternals(monitor.Reword(d.WholeLog(vmid))) // first, or the limit could cut JSON in two
	if over := len(said) - maxSaid; over > 0 {
		said = "…" + said[over:]
	}
	return strings.ReplaceAll(said, "\n", "; ")
}
