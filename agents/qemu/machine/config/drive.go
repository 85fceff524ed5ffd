package config

import (
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"fmt"
)

// driveBuses are the kinds of drives in the order in which they are made, each
// with the number of drives it takes.
var driveBuses = []struct {
	prefix string
	count  int
}{{"ide", 4}, {"scsi", 31}, {"virtio", 16}, {"sata", 6}}

// DriveKeys returns the keys of the drives that are devices, in order.
func (c Config) DriveKeys() (keys []string) {
	for _, bus := range driveBuses {
		keys = append(keys, c.Indexed(bus.prefix)...)
	}
	return keys
}

// Volumes returns what is in the drives, and the volumes of the firmware and the TPM.
func (c Config) Volumes() (all []guest.Volume) {
	for _, key := range append(c.DriveKeys(), "efidisk0", "tpmstate0") {
		if o, err := c.Options(key, "file"); err == nil && o["file"] != "" {
			bus, n, _ := guest.Series(key)
			volume := o["file"]
			delete(o, "file")
			all = append(all, guest.Volume{Kind: layout.QEMU, Key: key, Bus: bus, Index: n, Volume: volume, Options: schema.Values(o)})
		}
	}
	return all
}

// IsIdle reports whether a key is that of an EFI disk which the VM's firmware does not use: a BIOS has no
// variables, and the firmware of SEV-SNP and TDX stores none. QEMU does not open such a disk.
func (c Config) IsIdle(key string) bool {
	if key != "efidisk0" {
		return false
	}
	sev, _ := c.Options("amd-sev", "type") // the command line reports invalid settings
	return c["bios"] != "ovmf" || sev["type"] == "snp" || c["intel-tdx"] != ""
}

// DriveBus returns the kind and number of a drive key.
func DriveBus(key string) (bus string, n int, ok bool) {
	for _, b := range driveBuses {
		if n, ok := Index(key, b.prefix); ok && n < b.count {
			return b.prefix, n, true
		}
	}
	return "", 0, false
}

// IsCDROM reports whether a drive is for CDs.
func (c Config) IsCDROM(key string) bool {
	o, err := c.Options(key, "file")
	return err == nil && o["media"] == "cdrom"
}

// IsCloudInit reports whether a drive is for the data of cloud-init.
func (c Config) IsCloudInit(key string) bool {
	o, err := c.Options(key, "file")
	return err == nil && guest.IsCloudInit(o["file"])
}

// IOThread names the thread of a drive that asks for one and can have one: a
// virtio disk, or a SCSI disk with a controller of its own.
func (c Config) IOThread(key string, o Options) string {
	bus, n, _ := DriveBus(key)
	switch {
	case !o.Bool("iothread", false) || c.Bool("template", false):
	case bus == "virtio":
		return "iothread-" + key
	case bus == "scsi" && c["scsihw"] == "virtio-scsi-single":
		return fmt.Sprintf("iothread-virtioscsi%d", n)
	}
	return ""
}
