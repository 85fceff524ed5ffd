package wiring

import (
	"path/filepath"
	"testing"

	"etcpve/fixtures/long"
	"etcpve/fixtures/programs"
)

// TestRepairsInTheBrowser does the rare tasks on disks and storages. With TOUR=DIR, it saves pictures.
func TestRepairsInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-img", "lxc-start", "debugfs", "nvme")
	programs.Install(v, v.dir, "pvecontainer")
	v.run("chmod", "755", v.dir, filepath.Dir(v.dir)) // a container's root looks up its own files
	v.run("../../contrib/guest/make-template", v.dir+"/shared/template/cache/box.tar.gz")
	v.visitLab(1)
	v.enter(visitorName)
	v.part("rescan", (*visitor).findsACopiedDisk)
	v.part("Secure Boot", (*visitor).enrollsCertificates)
	v.part("fsck", (*visitor).repairsAFileSystem)
	v.part("container template", (*visitor).clonesWhatCannotBeLinked)
	v.part("NVMe", (*visitor).disconnectsAController)
}

func (v *visitor) findsACopiedDisk() {
	v.onNode(1, "pveagent qm create 100 --name first --memory 32 && pveagent pvesm alloc local 100 vm-100-disk-9.raw 1M")
	v.does("#/guest/100/hardware", "Rescan disks", "?added as unused disks", "Rescan disks", "?add unreferenced volume")
	v.savesPictures("rescan")
	v.does("Close", ".")
	v.saved(example, "unused0: local:100/vm-100-disk-9.raw")
}

func (v *visitor) enrollsCertificates() {
	v.onNode(1, `pveagent qm create 101 --name plain --memory 32 --bios ovmf --efidisk0 local:1,efitype=4m,pre-enrolled-keys=0 &&
		pveagent qm create 102 --name secure --memory 32 --bios ovmf --efidisk0 local:1,efitype=4m,pre-enrolled-keys=1 &&
		cp /usr/share/OVMF/OVMF_VARS_4M.ms.fd `+v.dir+`/shared/images/102/vm-102-disk-0.raw`) // as the first start of an earlier release did
	v.does("#/guest/101/hardware", "?101 plain")
	v.acts("efidisk0", "Enroll certificates")
	v.isBlocked("pre-enrolled-keys is not set")
	v.does("#/guest/102/hardware", "?102 secure")
	v.acts("efidisk0", "Enroll certificates")
	v.says("BitLocker")
	v.savesPictures("enroll")
	v.does("Enroll certificates", "?TASK ", "Close", ".")
	v.saved("nodes/n1/qemu-server/102.conf", "ms-cert=2023")
}

func (v *visitor) repairsAFileSystem() {
	image := v.dir + "/shared/images/110/vm-110-disk-0.raw"
	v.onNode(1, "pveagent pct create 110 local:vztmpl/box.tar.gz --hostname box --rootfs local:0.05 --mp0 local:0,mp=/data && pveagent pct fsck 110")
	v.run("debugfs", "-w", "-R", "set_inode_field /bin/busybox links_count 999", image)
	v.does("#/guest/110/hardware", "?110 box")
	v.acts("mp0", "Check the file system")
	v.isBlocked("is a directory volume")
	v.acts("rootfs", "Check the file system")
	v.does("?cannot start meanwhile", "Check the file system", "?ref count is 999", "?TASK OK")
	v.savesPictures("fsck")
	v.does("Close", ".")
	v.run("e2fsck", "-fn", image)
}

func (v *visitor) clonesWhatCannotBeLinked() {
	v.onNode(1, "pveagent pct create 120 local:vztmpl/box.tar.gz --hostname base --rootfs local:0 && pveagent pct template 120")
	v.does("#/guest/120", "?120 base", "Clone", "?Target storage", "!Full clone", "newid=121", "hostname=copy", "Clone", ".")
	v.saved("nodes/n1/lxc/121.conf", "rootfs: local:121/subvol-121-disk-0")
	v.onNode(1, "test -e "+v.dir+"/shared/images/121/subvol-*/bin/busybox")
}

// disconnectsAController has no kernel driver: the node gets a controller's files in /sys, and a script as nvme.
func (v *visitor) disconnectsAController() {
	v.onNode(1, `set -e; cd /run/etcpve; mkdir -p class/nvme/nvme3; (cd /sys; find class -type l ! -path '*/nvme*' -exec cp -d --parents -t /run/etcpve {} +)
		for pair in transport=tcp state=live subsysnqn=nqn.2026-01.org.example:disks address=traddr=192.0.2.7,trsvcid=4420; do
			echo "${pair#*=}" >"class/nvme/nvme3/${pair%%=*}"
		done
		printf '#!/bin/sh\n[ "$1 $2" = "disconnect --device" ] && rm -r "/sys/class/nvme/$3"\n' >`+v.dir+`/fake-nvme; chmod +x `+v.dir+`/fake-nvme
		mount --bind class /sys/class; mount --bind `+v.dir+`/fake-nvme "$(command -v nvme)"`)
	v.does("#/san", "?192.0.2.7:4420")
	v.savesPictures("nvme-connections")
	v.does("n1: nvme3: Disconnect", "?loses its path to nqn.2026-01.org.example:disks", "Disconnect", ".", "!NVMe connections")
	v.onNode(1, "test ! -e /sys/class/nvme/nvme3")
}
