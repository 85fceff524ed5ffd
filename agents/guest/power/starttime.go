package power

import (
	"strconv"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Times that a VM gets for its start beyond the usual, as in Proxmox VE.
const (
	timePerGiB       = time.Second
	timePerPinnedGiB = 4 * time.Second // with a PCI device, all memory is allocated and pinned first
	hugePagesTimeout = 150 * time.Second
	resumeTimeout    = 5 * time.Minute
)

// StartTimeoutOf returns how long a guest may take to start, by its configuration in a tree. It is
// at least StartTimeout, and does not include the time of a hookscript.
func StartTimeoutOf(tree pvefs.Tree, g layout.Guest) time.Duration {
	v := view.Of(tree)
	content, err := v.Read(g.Path())
	if err != nil {
		return StartTimeout
	}
	c, _ := v.ParseGuest(g.Kind, g.VMID, string(content))
	if g.Kind == layout.QEMU {
		return vmStartTimeout(c)
	}
	return StartTimeout
}

func vmStartTimeout(c *guest.Config) time.Duration {
	memory, _ := c.Main.Values(c.Kind, "memory") // the start itself reports bad lines
	mib, _ := strconv.ParseInt(memory["current"], 10, 32)
	perGiB := timePerGiB
	if len(c.Main.Series("hostpci")) > 0 {
		perGiB = timePerPinnedGiB
	}
	timeout := max(StartTimeout, time.Duration(mib>>10)*perGiB)
	if c.Main.Has("hugepages") {
		timeout = max(timeout, hugePagesTimeout)
	}
	if c.Main.Has("vmstate") {
		timeout = max(timeout, resumeTimeout)
	}
	return timeout
}
