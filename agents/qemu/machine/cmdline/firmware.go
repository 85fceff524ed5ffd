package cmdline

import (
	"cmp"
	"fmt"
	"strings"

	"etcpve/agents/kit/confine"
	"etcpve/agents/qemu/machine/config"
	"etcpve/agents/qemu/machine/qdev"
	"etcpve/agents/qemu/prepare/firmware"
	"etcpve/agents/qemu/prepare/firmware/mscert"
)

// build returns the UEFI build for the guest.
func (b *builder) build(o Options) (firmware.Build, error) {
	c, err := b.confidential()
	if err != nil {
		return firmware.Build{}, err
	}
	large := o["efitype"] == "4m"
	if b.host.Firmware.OnlyLarge() && !large && !b.machine.ARM && c.Kind() == "" {
		return b.host.Firmware.ForSavedState(), nil // a VM that boots has been given efitype=4m
	}
	build, err := b.host.Firmware.Choose(firmware.Guest{
		ARM: b.machine.ARM, Q35: b.machine.Q35, Large: large, Keys: o.Bool("pre-enrolled-keys", false), Confidential: c.Kind(),
	})
	if err != nil {
		key := "amd-sev"
		if c.Kind() == "tdx" {
			key = "intel-tdx"
		}
		return build, &KeyError{Key: key, Err: err}
	}
	return build, nil
}

// needsLargerStore reports whether an EFI disk of the 2 MB layout has to be converted before the guest can boot.
func (b *builder) needsLargerStore(o Options) bool {
	c, _ := b.confidential() // build reports the error
	return b.host.Firmware.OnlyLarge() && isVolume(o["file"]) && o["efitype"] != "4m" && !b.machine.ARM && c.Kind() == ""
}

// whyNoSecureBoot says why the guest's firmware ignores pre-enrolled-keys, or "".
func (b *builder) whyNoSecureBoot(o Options) string {
	c, _ := b.confidential() // build reports the error
	switch {
	case !o.Bool("pre-enrolled-keys", false) || b.machine.ARM:
	case c.Kind() != "":
		return "Secure Boot is off: the firmware for guests with encrypted memory has no keys enrolled"
	case o["efitype"] != "4m" && (!b.host.Firmware.OnlyLarge() || b.Resumes):
		return "Secure Boot is off: pre-enrolled-keys needs a new EFI disk with efitype=4m"
	case !b.machine.Q35:
		return "Secure Boot needs machine: q35; on i440fx, Debian 13's firmware boots unsigned loaders"
	}
	return ""
}

// FirmwareWarnings says what a guest's UEFI firmware will do otherwise than configured.
// Of the host it needs only Arch, Node and Firmware.
func FirmwareWarnings(c Config, h Host) []string {
	b := &builder{config: c, host: h}
	o, err := c.Options("efidisk0", "file")
	if err == nil {
		b.machine, _, err = c.MachineType(c.IsARM(h.Arch), h.Node)
	}
	if err == nil {
		b.boot, err = c.BootOrder()
	}
	if err != nil || c["bios"] != "ovmf" { // the start reports errors
		return nil
	}
	if b.needsLargerStore(o) {
		b.warn("efidisk0", "this node has no UEFI firmware for efitype=2m: the next boot converts the EFI disk to efitype=4m, with its boot entries")
	}
	if why := b.whyNoSecureBoot(o); why != "" {
		b.warn("efidisk0", why)
	}
	b.checkBootController()
	return b.cmd.Warnings
}

// checkBootController warns if the guest's first disk is on a SCSI controller for which the firmware
// has no driver. The start goes on, because the guest may boot from a CD or the network.
func (b *builder) checkBootController() {
	controller := cmp.Or(b.config["scsihw"], "lsi")
	hasDriver := b.host.Firmware.BootsFrom(controller)
	if b.machine.ARM && controller == "pvscsi" {
		hasDriver = false
	}
	if disk := b.firstBootDisk(); !hasDriver && strings.HasPrefix(disk, "scsi") {
		b.warn("scsihw", fmt.Sprintf("this node's UEFI firmware has no driver for %s and cannot boot from %s: "+
			"attach that disk as %s and put it into the boot order, or set scsihw to virtio-scsi-single if the guest has that driver", controller, disk, b.freeSATAKey()))
	}
}

// firstBootDisk returns the key of the first hard disk in the boot order, or "".
func (b *builder) firstBootDisk() (first string) {
	for _, key := range b.config.DriveKeys() {
		index, boots := b.boot[key]
		if boots && !b.config.IsCDROM(key) && (first == "" || index < b.boot[first]) {
			first = key
		}
	}
	return first
}

func (b *builder) freeSATAKey() string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("sata", i); b.config[key] == "" {
			return key
		}
	}
}

// volatileVars is the ending of the file with the variables of a guest that has
// no disk for them.
const volatileVars = "efivars.fd"

// firmware adds UEFI with its variables on efidisk0, or on a volatile copy of
// the template if there is no such disk.
func (b *builder) firmware() error {
	switch bios := b.config["bios"]; bios {
	case "", "seabios":
		if b.machine.ARM {
			return config.Errorf("bios", "an aarch64 guest requires 'bios: ovmf'")
		}
		return nil
	case "ovmf":
	default:
		return config.Errorf("bios", "%q is neither seabios nor ovmf", bios)
	}
	o, err := b.config.Options("efidisk0", "file")
	if err != nil {
		return err
	}
	b.cmd.LargerStore = b.needsLargerStore(o) && !b.Resumes
	if b.cmd.LargerStore || b.host.Firmware.OnlyLarge() && !isVolume(o["file"]) {
		o["efitype"] = "4m"
	}
	image, err := b.build(o)
	if err != nil {
		return err
	}
	why := b.whyNoSecureBoot(o)
	if why != "" {
		b.warn("efidisk0", why)
	}
	b.checkBootController()
	if image.Whole != "" {
		b.allowRead(image.Whole)
		b.arg("-bios", image.Whole)
		return nil
	}
	template := firmware.Template{Path: image.Vars, SecureBoot: o.Bool("pre-enrolled-keys", false) && why == "", Resumes: b.Resumes}
	if o.Bool("pre-enrolled-keys", false) && o["ms-cert"] != "2011" {
		template.MSCert = cmp.Or(o["ms-cert"], mscert.Newest)
	}
	return b.flash(image, template, o)
}

// flash adds the two chips, with the firmware's code and with its variables.
func (b *builder) flash(image firmware.Build, template firmware.Template, o Options) error {
	isVolatile := !isVolume(o["file"])
	if isVolatile {
		copied := b.runFile(volatileVars)
		o["file"], o["format"] = copied, "raw"
	}
	if err := b.throttleGroup("efidisk0", o); err != nil {
		return err
	}
	disk, err := b.blockdev("efidisk0", o, false)
	if err != nil {
		return err
	}
	store, err := b.volume("efidisk0", o, false)
	if err != nil {
		return err
	}
	store.Format = cmp.Or(o["format"], store.Format)
	if !b.config.Bool("template", false) {
		b.cmd.Copies = append(b.cmd.Copies, Copy{From: template, To: store, ID: o["file"], Volatile: isVolatile})
	}
	b.has["pflash"] = true
	b.allowRead(image.Code)
	code := map[string]any{"driver": "raw", "node-name": "pflash0", "read-only": true, "file": map[string]any{"driver": "file", "filename": image.Code}}
	if image.CodeSize > 0 {
		code["size"] = image.CodeSize
	}
	b.arg("-blockdev", qdev.JSON(code))
	b.arg("-blockdev", qdev.JSON(disk))
	return nil
}

// TPMSocket returns the socket at which a guest's QEMU finds its TPM.
func TPMSocket(runDir string, vmid uint32) string { return RunFile(runDir, vmid, "swtpm") }

// tpm adds the device of an emulator that has to be started first.
func (b *builder) tpm() error {
	o, err := b.config.Options("tpmstate0", "file")
	if err != nil || !isVolume(o["file"]) {
		return err
	}
	v, err := b.Volume(o["file"])
	if err != nil {
		return &KeyError{Key: "tpmstate0", Err: err}
	}
	v.Format = cmp.Or(o["format"], v.Format, "raw")
	b.cmd.TPM = &TPM{State: v, Socket: TPMSocket(b.host.RunDir, b.VMID), Version2: o["version"] == "v2.0"}
	b.allow(confine.Files{Connect: []string{b.cmd.TPM.Socket}})
	b.arg("-chardev", fmt.Sprintf("socket,id=tpmchar,path=%s", qdev.Escape(b.cmd.TPM.Socket)),
		"-tpmdev", "emulator,id=tpmdev,chardev=tpmchar", "-device", map[bool]string{true: "tpm-tis-device", false: "tpm-tis"}[b.machine.ARM]+",tpmdev=tpmdev")
	return nil
}

// NewerTPMRemedy is the way out for a TPM state that needs a newer libtpms than Debian 13 has.
const NewerTPMRemedy = "install libtpms0 0.10 or newer, such as Proxmox VE's package; " +
	"a new TPM works too, but lacks the old one's keys, so have BitLocker's recovery key ready"
