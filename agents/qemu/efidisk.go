package qemu

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/firmware"
	"etcpve/agents/qemu/prepare/hardware"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// growers are Volumes that can enlarge a volume.
type growers interface {
	Grow(ctx context.Context, vmid uint32, id string, bytes int64) error
}

// efiDisk returns the disk with a VM's UEFI variables.
func (a *Agent) efiDisk(vmid uint32, c cmdline.Copy) firmware.Disk {
	originals := filepath.Join(a.RunDir, "converted")
	if a.RunDir == defaultRun {
		originals = "/var/lib/qemu-server/converted"
	}
	d := firmware.Disk{Volume: c.To, Run: a.system, Scratch: a.RunDir, Original: filepath.Join(originals, fmt.Sprintf("%d-efidisk0", vmid))}
	if volumes, ok := a.Volumes.(growers); ok && !filepath.IsAbs(c.ID) {
		d.Grow = func(ctx context.Context, bytes int64) error { return volumes.Grow(ctx, vmid, c.ID, bytes) }
	}
	return d
}

// largerStoreSize is the size of the variables with efitype=4m.
const largerStoreSize = "528K"

// withLargerStore returns the setting of an EFI disk that has been converted to efitype=4m.
func withLargerStore(setting string) string {
	v, err := guest.ParseVolume(layout.QEMU, "efidisk0", setting)
	if err != nil {
		return setting
	}
	if v.Options["efitype"] = "4m"; v.Options["size"] == "128K" {
		v.Options["size"] = largerStoreSize
	}
	return v.String()
}

// noteLargerStore writes into a VM's file that its EFI disk has been converted, so that a node which
// still has the 2 MB firmware does not choose that.
func (a *Agent) noteLargerStore(ctx context.Context, d Desired, command cmdline.Command) error {
	if !command.LargerStore {
		return nil
	}
	return a.files().Edit(ctx, d.VMID, func(now *guest.Config) error {
		if setting := now.Main.Get("efidisk0"); setting == d.Config["efidisk0"] {
			now.Main.Set("efidisk0", withLargerStore(setting))
		}
		return nil
	})
}

// firmwareWarnings are those about a VM's firmware that its record does not have: it is stopped, or
// an earlier release has started it.
func (a *Agent) firmwareWarnings(d Desired, s State) []string {
	c := d.Config
	if s.alive() {
		c = s.Record.Config
	}
	if c["bios"] != "ovmf" {
		return nil
	}
	warnings := cmdline.FirmwareWarnings(c, cmdline.Host{Arch: hardware.Arch(), Node: a.Node, Firmware: firmware.Installed(a.Firmware)})
	return slices.DeleteFunc(warnings, func(w string) bool { return slices.Contains(s.Record.Warnings, w) })
}
