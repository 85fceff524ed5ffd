package qm

import (
	"testing"

	"etcpve/cfs/cli/clitest"
)

// TestGoldenCommands compares the whole table with that of Proxmox VE.
func TestGoldenCommands(t *testing.T) {
	clitest.Check(t, New(Node{}), map[string]string{
		"create: --delete-first is no option of Proxmox VE": "which always deletes first",
		"import: --bridge is no option of Proxmox VE":       "the source's networks get bridges",
		"import: --unique is no option of Proxmox VE":       "MAC addresses can be kept",

		"destroy: --trash is no option of Proxmox VE": "which has no trash",

		"renumber": "a guest can change its VMID",
		"create: --use is no option of Proxmox VE":   "a key of our own",
		"create: --after is no option of Proxmox VE": "likewise",
		"create: --ready is no option of Proxmox VE": "likewise",
		"set: --use is no option of Proxmox VE":      "likewise",
		"set: --after is no option of Proxmox VE":    "likewise",
		"set: --ready is no option of Proxmox VE":    "likewise",
		"import: --use is no option of Proxmox VE":   "likewise",
		"import: --after is no option of Proxmox VE": "likewise",
		"import: --ready is no option of Proxmox VE": "likewise",

		"create: --pci-layout is no option of Proxmox VE": "a key of our own",
		"set: --pci-layout is no option of Proxmox VE":    "likewise",
		"import: --pci-layout is no option of Proxmox VE": "likewise",
	})
}

func TestGoldenRestore(t *testing.T) {
	clitest.Check(t, NewRestore(Node{}), map[string]string{
		": --salvage is no option of Proxmox VE":      "a damaged backup can be restored in part",
		": --delete-first is no option of Proxmox VE": "which always deletes first",
	})
}
