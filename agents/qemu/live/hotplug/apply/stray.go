package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/qemu/machine/cmdline"
)

// RemoveStrays unplugs the PCI devices that a VM would not have if it were started with the
// configuration in effect: a controller whose last disk has gone, or what the guest did not release
// after a hot-plug had failed. A state that is saved with one of them could never be loaded, so it
// is an error if one stays. It needs only QMP.
func (m Machine) RemoveStrays(ctx context.Context, inEffect cmdline.Config) error {
	devices, err := m.devices(ctx)
	if err != nil {
		return err
	}
	m.Release = func(string) {}
	for _, id := range slices.Sorted(maps.Keys(devices)) {
		if !isStray(id, inEffect) {
			continue
		}
		gone, err := m.unplug(ctx, id)
		if err == nil && !gone {
			err = fmt.Errorf("the guest has not released the device %s, which is not in its configuration, so its state could not be loaded again: reboot the guest first", id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isStray(id string, c cmdline.Config) bool {
	_, nic := cmdline.Index(id, "net")
	_, disk := cmdline.Index(id, "virtio")
	n, controller := cmdline.Index(id, "virtioscsi")
	switch {
	case strings.Contains(c["args"], id):
		return false
	case nic || disk:
		return c[id] == ""
	case controller:
		return c[fmt.Sprint("scsi", n)] == ""
	case id == "scsihw0":
		return len(c.Indexed("scsi")) == 0
	}
	return id == "xhci" && len(c.Indexed("usb")) == 0
}
