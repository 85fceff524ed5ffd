package passthrough

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
)

// CheckUSB refuses a USB device, named as VENDOR:PRODUCT or BUS-PORT, that the node needs.
// QEMU takes any device that matches from its driver.
func (n Node) CheckUSB(ctx context.Context, name string) error {
	dir := filepath.Join(n.Sys, "bus/usb/devices")
	for _, device := range names(dir) {
		product := attribute(filepath.Join(dir, device, "idVendor")) + ":" + attribute(filepath.Join(dir, device, "idProduct"))
		if device != name && product != strings.ReplaceAll(strings.ToLower(name), "0x", "") {
			continue
		}
		purpose, err := n.neededFor(ctx, device)
		if err != nil {
			return fmt.Errorf("cannot tell whether the node needs USB device %s: %w", name, err)
		}
		if purpose != "" {
			return fmt.Errorf("USB device %s cannot be passed through: it holds %s", name, purpose)
		}
	}
	return nil
}
