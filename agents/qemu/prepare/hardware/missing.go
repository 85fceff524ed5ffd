package hardware

import (
	"fmt"
	"path/filepath"
	"strings"

	"etcpve/agents/guest/prerequisite"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Missing returns, by key, why the mappings and PCI devices that a VM's settings name cannot be used on this node.
func (m Mappings) Missing(s *guest.Section) map[string]error {
	missing := map[string]error{}
	for _, item := range prerequisite.Of(layout.QEMU, s) {
		var err error
		switch item.Kind {
		case prerequisite.PCIMapping:
			_, err = m.PCI(item.Name)
		case prerequisite.PCIDevice:
			err = m.findPCIDevices(item.Name)
		case prerequisite.USBMapping:
			_, err = m.USB(item.Name)
		case prerequisite.DirectoryMapping:
			_, err = m.DirectoryPath(item.Name) // its file system may hang
		}
		if err != nil {
			missing[item.Key] = err
		}
	}
	return missing
}

func (m Mappings) findPCIDevices(addresses string) error {
	for address := range strings.SplitSeq(addresses, ";") {
		address = cmdline.FullPCIAddress(address)
		if found, _ := filepath.Glob(m.pciDir(address) + "*"); len(found) == 0 { // an address may lack its function
			return fmt.Errorf("this node has no PCI device %s", address)
		}
	}
	return nil
}
