package storage

import (
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestWhichVolumesDrivesTake(t *testing.T) {
	for setting, refusal := range map[string]string{
		"scsi0: st:100/vm-100-disk-0.raw,format=raw":      "",
		"scsi0: st:100/vm-100-disk-0.raw,format=qcow2":    "has the format 'raw', not 'qcow2'",
		"scsi0: st:100/vm-100-disk-0.qcow2,format=raw":    "has the format 'qcow2', not 'raw'",
		"ide2: st:iso/a.iso,media=cdrom":                  "",
		"scsi0: st:iso/a.iso,ro=1,format=qcow2":           "has the format 'raw', not 'qcow2'",
		"scsi0: st:iso/a.img,ro=1":                        "",
		"scsi0: st:iso/a.img,snapshot=1":                  "",
		"scsi0: st:iso/a.iso":                             "'media=cdrom' is required",
		"ide0: st:iso/a.img,media=disk":                   "add 'snapshot=1'",
		"efidisk0: st:iso/a.iso":                          "attached read-only",
		"tpmstate0: st:iso/a.iso":                         "attached read-only",
		"ide2: st:vztmpl/t.tar.gz,media=cdrom":            "content type 'vztmpl'",
		"ide2: st:import/a.qcow2,media=cdrom":             "content type 'import'",
		"scsi0: st:snippets/s":                            "content type 'snippets'",
		"scsi0: st:backup/vzdump-qemu-100-2026_01.vma":    "content type 'backup'",
		"rootfs: st:100/vm-100-disk-0.raw":                "",
		"rootfs: st:100/subvol-100-disk-0.subvol":         "",
		"rootfs: st:100/vm-100-disk-0.qcow2":              "containers need raw images",
		"rootfs: st:vztmpl/t.tar.gz":                      "content type 'vztmpl'",
		"mp0: st:iso/a.iso,mp=/a,ro=1":                    "content type 'iso'",
		"mp0: st:backup/vzdump-lxc-100-2026_01.tar,mp=/a": "content type 'backup'",
	} {
		key, value, _ := strings.Cut(setting, ": ")
		kind := layout.QEMU
		if guest.IsVolume(layout.LXC, key) {
			kind = layout.LXC
		}
		drive, err := guest.ParseVolume(kind, key, value)
		v, e := ParseFile(strings.TrimPrefix(drive.Volume, "st:"))
		if err != nil || e != nil {
			t.Fatal(setting, err, e)
		}
		if err := v.CheckDrive(drive); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v, want %q", setting, err, refusal)
		}
	}
}
