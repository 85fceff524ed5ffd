package hardware

import (
	"fmt"
	"path/filepath"
	"strings"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Missing returns, by key, why the mappings and PCI devices that a VM's settings name cannot be used on this node.
func (m Mappings) Missing(s *guest.Section) map[string]error {
	missing := map[string]error{}
	check := func(series, option string, find func(id string) error) {
		for _, key := range s.Series(series) {
			if o, err := s.Values(layout.QEMU, key); err == nil && o[option] != "" {
				if err := find(o[option]); err != nil {
					missing[key] = err
				}
			}
		}
	}
	check("hostpci", "mapping", func(id string) error { _, err := m.PCI(id); return err })
	check("hostpci", "host", func(list string) error {
		for address := range strings.SplitSeq(list, ";") {
			address = cmdline.FullPCIAddress(address)
			if found, _ := filepath.Glob(m.pciDir(address) + "*"); len(found) == 0 { // an address may lack its function
				return fmt.Errorf("this node has no PCI device %s", address)
			}
		}
		return nil
	})
	check("usb", "mapping", func(id string) error { _, err := m.USB(id); return err })
	check("virtiofs", "dirid", func(id string) error { _, err := m.DirectoryPath(id); return err }) // its file system may hang
	return missing
}
