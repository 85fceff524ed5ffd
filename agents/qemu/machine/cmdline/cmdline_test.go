package cmdline_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/firmware"
)

// plain is a host with a bridge of MTU 1500, volumes below /v and no KVM.
func plain() (cmdline.Host, func(string) (cmdline.Volume, error)) {
	host := cmdline.Host{
		Binary: "qemu", QEMU: cmdline.Version{Major: 7, Minor: 2}, RunDir: "/run/q",
		Firmware: firmware.Set{Dir: "/fw", Files: []string{"../ovmf/OVMF.amdsev.fd", "../ovmf/OVMF.inteltdx.fd"}},
		Bridge: func(name string) (int, bool) {
			mtu := map[string]int{"vmbr0": 1500, "overlay": 1450}[name]
			return mtu, mtu > 0
		},
		Models: map[string]cmdline.Options{"mine": {"reported-model": "Haswell", "flags": "+avx2"}},
		Functions: func(address string) []string {
			return []string{address + ".0", address + ".1"}
		},
		Scratch: "/run/q",
		USB: func(name string) (string, error) {
			if name == "stick" {
				return "0951:1666", nil
			}
			return "", errors.New("no such mapping")
		},
		PCI: func(name string) ([]cmdline.PCIDevice, error) {
			if name == "gpus" {
				return []cmdline.PCIDevice{{Address: "0000:01:00.4", Mediated: true}, {Address: "0000:01:00.5", Mediated: true}}, nil
			}
			return nil, errors.New("no such mapping")
		},
		Directory: func(name string) (string, error) {
			if name == "share" {
				return "/srv/share", nil
			}
			return "", errors.New("no such mapping")
		},
	}
	return host, func(id string) (cmdline.Volume, error) {
		if strings.Contains(id, "missing") {
			return cmdline.Volume{}, errors.New("no such volume")
		}
		v := cmdline.Volume{Path: "/v/" + filepath.Base(id), Format: "raw", Device: strings.HasPrefix(id, "/dev/")}
		if strings.HasSuffix(id, ".qcow2") {
			v.Format = "qcow2"
		}
		return v, nil
	}
}

func build(host cmdline.Host, volume func(string) (cmdline.Volume, error), config string) (cmdline.Command, error) {
	return cmdline.Build(cmdline.Guest{VMID: 100, Config: mainSection(config), Volume: volume}, host)
}

func TestBuild(t *testing.T) {
	for _, c := range []struct {
		name, config string
		want         []string // option and its argument, each somewhere in the command line
		never        []string
	}{
		{name: "defaults", want: []string{
			"-name vm100,debug-threads=on", "-smp 1,sockets=1,cores=1,maxcpus=1", "-m 512", "-machine accel=tcg,type=pc",
			"-chardev socket,id=qmp,path=/run/q/100.qmp,server=on,wait=off", "-pidfile /run/q/100.pid",
			"-device VGA,id=vga,bus=pci.0,addr=0x2", "-device usb-tablet,id=tablet,bus=uhci.0,port=1",
			"-device virtio-balloon-pci,id=balloon0,bus=pci.0,addr=0x3,free-page-reporting=on",
		}},
		{name: "nothing to see", config: "vga: none\ntablet: 0\nballoon: 0", never: []string{"VGA", "usb-tablet", "balloon", "-vnc"}},
		{name: "no page merging", config: "allow-ksm: 0", want: []string{"-machine accel=tcg,type=pc,mem-merge=off"}},
		{name: "names with commas", config: "name: a,b", want: []string{"-name a,,b,debug-threads=on"}},
		{name: "cpus", config: "sockets: 2\ncores: 3\nvcpus: 4", want: []string{"-smp 4,sockets=2,cores=3,maxcpus=6"}},
		{name: "hot cpus", config: "cores: 4\nvcpus: 2\nhotplug: cpu",
			want: []string{"-smp 1,sockets=1,cores=4,maxcpus=4", "-device kvm64-x86_64-cpu,id=cpu2,socket-id=0,core-id=1,thread-id=0"}},
		{name: "cpus that can go", config: "cores: 2\nhotplug: cpu", want: []string{"-smp 1,sockets=1,cores=2,maxcpus=2",
			"-device kvm64-x86_64-cpu,id=cpu2,socket-id=0,core-id=1,thread-id=0"}},
		{name: "cpu level", config: "cpu: x86-64-v2-AES", want: []string{"-cpu qemu64,+aes,+pni,+popcnt,+sse4.1,+sse4.2,+ssse3"}},
		{name: "own model", config: "cpu: custom-mine,flags=+aes;-avx2", want: []string{"-cpu Haswell,+aes,-avx2"}},
		{name: "host cpu without KVM", config: "cpu: host,flags=+hv-evmcs", want: []string{"-cpu max"}},
		{name: "scsi", config: "scsihw: virtio-scsi-pci\nscsi3: local:100/a.qcow2,discard=on,cache=writethrough,iops_rd=9", want: []string{
			"-device virtio-scsi-pci,id=scsihw0,bus=pci.0,addr=0x5",
			"-device scsi-hd,bus=scsihw0.0,channel=0,scsi-id=0,lun=3,drive=drive-scsi3,id=scsi3,device_id=drive-scsi3,write-cache=off",
			`-object {"id":"throttle-drive-scsi3","limits":{"iops-read":9},"qom-type":"throttle-group"}`,
		}},
		{name: "one controller for each disk", config: "scsihw: virtio-scsi-single\nscsi2: local:100/a.raw,iothread=1", want: []string{
			"-object iothread,id=iothread-virtioscsi2", "-device pci-bridge,id=pci.3,chassis_nr=3,bus=pci.0,addr=0x5",
			"-device virtio-scsi-pci,id=virtioscsi2,bus=pci.3,addr=0x3,iothread=iothread-virtioscsi2",
		}},
		{name: "lsi takes seven", config: "scsi8: local:100/a.raw", want: []string{"-device lsi,id=scsihw1,bus=pci.0,addr=0x6",
			"-device scsi-hd,bus=scsihw1.0,scsi-id=1,drive=drive-scsi8,id=scsi8,device_id=drive-scsi8,write-cache=on"}},
		{name: "a disk that speaks for itself", config: "scsihw: virtio-scsi-pci\nscsi0: /dev/disk/by-id/x,scsiblock=1,ssd=1,serial=a,cache=none", want: []string{
			"-device scsi-block,bus=scsihw0.0,channel=0,scsi-id=0,lun=0,drive=drive-scsi0,id=scsi0,rotation_rate=1"},
			never: []string{`"driver":"throttle"`}},
		{name: "an image that cannot", config: "scsihw: virtio-scsi-pci\nscsi0: local:1/a.raw,scsiblock=1", want: []string{
			"-device scsi-hd,bus=scsihw0.0,channel=0,scsi-id=0,lun=0,drive=drive-scsi0,id=scsi0,device_id=drive-scsi0,write-cache=on"}},
		{name: "a CD does not turn less for being an SSD", config: "sata0: none,media=cdrom,ssd=1", never: []string{"rotation_rate"}},
		{name: "virtio beyond the first bus", config: "virtio7: /dev/sdx,serial=a%20b", want: []string{
			"-device virtio-blk-pci,drive=drive-virtio7,id=virtio7,bus=pci.2,addr=0x2,serial=a b,write-cache=on"}},
		{name: "sata", config: "sata2: local:100/a.raw,ssd=1", want: []string{"-device ahci,id=ahci0,multifunction=on,bus=pci.0,addr=0x7",
			"-device ide-hd,bus=ahci0.2,drive=drive-sata2,id=sata2,rotation_rate=1,write-cache=on"}},
		{name: "four ide drives of a q35", config: "machine: q35\nide0: none,media=cdrom\nide1: none,media=cdrom\nide2: none,media=cdrom\nide3: none,media=cdrom",
			want: []string{"-device ide-cd,bus=ide.0,unit=0,id=ide0,bootindex=200", "-device ide-cd,bus=ide.2,unit=0,id=ide1,bootindex=201",
				"-device ide-cd,bus=ide.1,unit=0,id=ide2,bootindex=202", "-device ide-cd,bus=ide.3,unit=0,id=ide3,bootindex=203"}},
		{name: "boot order", config: "boot: order=net0;ide2\nide2: none,media=cdrom\nnet0: e1000=BC:24:11:00:00:01,bridge=vmbr0", want: []string{
			"-device e1000,netdev=net0,bus=pci.0,addr=0x12,id=net0,mac=BC:24:11:00:00:01,bootindex=100",
			"-device ide-cd,bus=ide.1,unit=0,id=ide2,bootindex=101", "-netdev tap,id=net0,ifname=tap100i0,script=no,downscript=no"}},
		{name: "nic without a bridge", config: "net9: virtio=BC:24:11:00:00:01", want: []string{"-netdev user,id=net9,hostname=vm100",
			"-device virtio-net-pci,netdev=net9,bus=pci.1,addr=0x4,id=net9,mac=BC:24:11:00:00:01,rx_queue_size=1024,tx_queue_size=256,bootindex=300"}},
		{name: "queues", config: "net0: virtio,bridge=vmbr0,queues=4,mtu=1", want: []string{"-netdev tap,id=net0,ifname=tap100i0,script=no,downscript=no,queues=4",
			"-device virtio-net-pci,netdev=net0,bus=pci.0,addr=0x12,id=net0,vectors=10,mq=on,packed=on,rx_queue_size=1024,tx_queue_size=256,host_mtu=1500,bootindex=300"}},
		{name: "the usual MTU, before it was said", config: "machine: pc-i440fx-10.0\nnet0: virtio,bridge=vmbr0", never: []string{"host_mtu"}},
		{name: "the usual MTU", config: "machine: pc-i440fx-10.0+pve1\nnet0: virtio,bridge=vmbr0", want: []string{"tx_queue_size=256,host_mtu=1500,bootindex=300"}},
		{name: "the MTU of an overlay", config: "machine: pc-i440fx-6.0\nnet0: virtio,bridge=overlay", want: []string{"id=net0,host_mtu=1450,bootindex=300"}},
		{name: "hot memory", config: "numa: 1\nsockets: 2\nmemory: 2048\nhotplug: memory", want: []string{"-m size=1024,slots=255,maxmem=524288M",
			"-numa node,nodeid=1,cpus=1,memdev=ram-node1", "-device pc-dimm,id=dimm1,memdev=mem-dimm1,node=1"}},
		{name: "numa nodes on many", config: "numa: 1\nnuma0: cpus=0,memory=512,hostnodes=0;2-3,policy=bind", want: []string{
			"-object memory-backend-ram,id=ram-node0,size=512M,host-nodes=0,host-nodes=2-3,policy=bind"}},
		{name: "numa nodes", config: "numa: 1\ncores: 4\nmemory: 512\nnuma0: cpus=0-1;3,memory=384,hostnodes=0\nnuma1: cpus=2,memory=128", want: []string{
			"-object memory-backend-ram,id=ram-node0,size=384M,host-nodes=0,policy=preferred", "-numa node,nodeid=0,cpus=0-1,cpus=3,memdev=ram-node0"}},
		{name: "smbios", config: "smbios1: uuid=7b10d7af-b932-4c66-b2c3-3996152ec465,base64=1,serial=YSxi",
			want: []string{"-smbios type=1,uuid=7b10d7af-b932-4c66-b2c3-3996152ec465,serial=a,,b"}},
		{name: "uefi", config: "bios: ovmf", want: []string{"-machine pflash0=pflash0,pflash1=drive-efidisk0,accel=tcg,type=pc",
			`-blockdev {"driver":"raw","file":{"driver":"file","filename":"/fw/OVMF_CODE.fd"},"node-name":"pflash0","read-only":true}`}},
		{name: "pinned", config: "machine: pc-q35-6.1", want: []string{"-machine accel=tcg,type=pc-q35-6.1"}, never: []string{"disable_s3"}},
		{name: "from the future", config: "machine: pc-i440fx-10.0", want: []string{"-machine accel=tcg,type=pc-i440fx-7.2"}},
		{name: "windows", config: "ostype: win10", want: []string{"-machine accel=tcg,hpet=off,type=pc-i440fx-5.1", "-rtc driftfix=slew,base=localtime",
			"-device VGA,id=vga,edid=off,bus=pci.0,addr=0x2"}},
		{name: "a Windows of old", config: "ostype: wxp\nacpi: 0", want: []string{"-rtc base=localtime", "-device cirrus-vga,id=vga,bus=pci.0,addr=0x2"}, never: []string{"hpet"}},
		{name: "Windows with a clock of its own", config: "ostype: win10\ntdf: 0\nlocaltime: 0", never: []string{"-rtc"}},
		{name: "Linux of 2025", config: "ostype: l26\nmachine: pc-i440fx-10.1", want: []string{"-machine accel=tcg,hpet=off,type=pc-i440fx-7.2"}},
		{name: "Linux before", config: "ostype: l26\nmachine: pc-i440fx-10.0+pve1", want: []string{"-machine accel=tcg,type=pc-i440fx-7.2"}},
		{name: "all the small things", config: "serial0: socket\nparallel0: /dev/parport0\nwatchdog: i6300esb,action=reset\nrng0: /dev/urandom\nagent: 1\naudio0: device=AC97\nivshmem: size=4",
			want: []string{"-device isa-serial,chardev=serial0", "-device i6300esb,id=watchdog0,bus=pci.0,addr=0x4", "-action watchdog=reset",
				"-device virtio-rng-pci,rng=rng0,id=rng0,max-bytes=1024,period=1000,bus=pci.1,addr=0x1d", "-device virtio-serial,id=qga0,bus=pci.0,addr=0x8",
				"-device AC97,id=audiodev0,audiodev=audiobackend0,bus=pci.2,addr=0xc", "-device ivshmem-plain,id=ivshmem0,memdev=ivshmem0,bus=pci.2,addr=0xb"}},
		{name: "passed through", config: "machine: q35\nhostpci0: 01:00,pcie=1,x-vga=1\nhostpci5: 0000:02:00.1,pcie=1,rombar=0", want: []string{
			"-device vfio-pci,host=0000:01:00.0,id=hostpci0.0,bus=ich9-pcie-port-1,addr=0x0.0,multifunction=on,x-vga=on",
			"-device vfio-pci,host=0000:02:00.1,id=hostpci5,bus=ich9-pcie-port-6,addr=0x0,rombar=0"}},
		{name: "boot from what is passed through", config: "boot: order=usb1;hostpci0;hostpci1\nusb1: 1234:5678\nhostpci0: 01:00\nhostpci1: 02:00.0", want: []string{
			"-device usb-host,vendorid=0x1234,productid=0x5678,id=usb1,bootindex=100", "id=hostpci0.0,bus=pci.0,addr=0x10.0,multifunction=on,bootindex=101",
			"id=hostpci1,bus=pci.0,addr=0x11,bootindex=102"}},
		{name: "memory shared on a q35", config: "machine: q35\nivshmem: size=8,name=x", want: []string{"-device ivshmem-plain,id=ivshmem0,memdev=ivshmem0,bus=pcie.0,addr=0x14"}},
		{name: "a card for UEFI", config: "bios: ovmf\nhostpci0: 01:00.0,x-vga=1,romfile=card.rom", want: []string{
			"-device vfio-pci,host=0000:01:00.0,id=hostpci0,bus=pci.0,addr=0x10,romfile=/usr/share/kvm/card.rom", "-vga none"}, never: []string{"x-vga"}},
		{name: "Windows 7 and PCI Express", config: "ostype: win7\nmachine: q35\nhostpci0: 01:00.0,pcie=1\nhostpci4: 02:00.0,pcie=1", want: []string{
			"id=hostpci0,bus=pcie.0,addr=0x10", "id=hostpci4,bus=pcie.0,addr=0x9"}, never: []string{"pcie-port-5"}},
		{name: "template", config: "template: 1\nhostpci0: 01:00\nmemory: 9999\nscsi0: local:100/base.raw", want: []string{"-snapshot", "-cpu qemu64", "-m 512"},
			never: []string{"vfio"}},
		{name: "a pointer of its own", config: "vga: qxl", never: []string{"usb-tablet"}},
		{name: "two pointers", config: "vga: qxl\ntablet: 1", want: []string{"-device usb-tablet,id=tablet,bus=uhci.0,port=1"}},
		{name: "mapped devices", config: "hostpci0: mapping=gpus\nhostpci1: mapping=gpus\nhostpci2: mapping=gpus,mdev=nvidia-1\nusb0: mapping=stick", want: []string{
			"-device vfio-pci,host=0000:01:00.4,id=hostpci0,bus=pci.0,addr=0x10", "-device vfio-pci,host=0000:01:00.5,id=hostpci1,bus=pci.0,addr=0x11",
			"-device vfio-pci,sysfsdev=/sys/bus/mdev/devices/00000002-0000-0000-0000-000000000100,id=hostpci2,bus=pci.0,addr=0x1b",
			"-device usb-host,vendorid=0x0951,productid=0x1666,id=usb0"}},
		{name: "a card of the node comes first", config: "hostpci0: 01:00.0,x-vga=1", want: []string{"-vga none"}, never: []string{"-vnc", "id=vga"}},
		{name: "integrated graphics", config: "hostpci0: 00:02.0,legacy-igd=1\nvga: none", want: []string{"-device vfio-pci,host=0000:00:02.0,id=hostpci0,bus=pci.0,addr=0x2"}},
		{name: "integrated graphics with UEFI", config: "machine: pc\nbios: ovmf\nvga: none\nhostpci0: 00:02.0,legacy-igd=1,romfile=igd.rom",
			want: []string{"-device pci-bridge,id=pci.2,chassis_nr=2,bus=pci.1,addr=0x1e", "id=hostpci0,bus=pci.0,addr=0x2,romfile=/usr/share/kvm/igd.rom"}, never: []string{"bus=pci.0,addr=0x1f"}},
		{name: "sound goes to SPICE by default", config: "vga: qxl\naudio0: device=ich9-intel-hda", want: []string{"-audiodev spice,id=audiobackend0"}},
		{name: "sound without SPICE", config: "audio0: device=ich9-intel-hda", want: []string{"-audiodev none,id=audiobackend0"}},
		{name: "shared directory", config: "virtiofs1: share,cache=always", want: []string{"-object memory-backend-memfd,id=guest-memory,size=512M,share=on",
			"-machine accel=tcg,type=pc,memory-backend=guest-memory", "-chardev socket,id=virtiofs1,path=/run/q/100.virtiofs1",
			"-device vhost-user-fs-pci,queue-size=1024,chardev=virtiofs1,tag=share,id=virtiofs1"}},
		{name: "shared directory with NUMA", config: "virtiofs0: share\nnuma: 1", want: []string{"-object memory-backend-memfd,id=ram-node0,size=512M,share=on"}, never: []string{"guest-memory"}},
		{name: "thrown away", config: "scsi0: local:100/a.qcow2,snapshot=1", want: []string{
			`-blockdev {"detect-zeroes":"on","discard":"ignore","driver":"throttle","file":{"backing":{"cache":{"direct":true,"no-flush":false},"detect-zeroes":"off","discard":"ignore","driver":"qcow2","file":{"aio":"io_uring","cache":{"direct":true,"no-flush":false},"detect-zeroes":"off","discard":"ignore","driver":"file","filename":"/v/a.qcow2","node-name":"ef4fe559a1b2bb35e74bd180bc215f7","read-only":true},"node-name":"ff4fe559a1b2bb35e74bd180bc215f7","read-only":true},"cache":{"direct":false,"no-flush":true},"detect-zeroes":"on","discard":"ignore","driver":"qcow2","file":{"aio":"threads","cache":{"direct":false,"no-flush":true},"detect-zeroes":"on","discard":"ignore","driver":"file","filename":"/run/q/100-scsi0.overlay","node-name":"of4fe559a1b2bb35e74bd180bc215f7","read-only":false},"node-name":"sf4fe559a1b2bb35e74bd180bc215f7","read-only":false},"node-name":"drive-scsi0","read-only":false,"throttle-group":"throttle-drive-scsi0"}`}},
		{name: "screens of Windows", config: "ostype: win10\nvga: qxl3,memory=32", want: []string{
			"-device qxl-vga,id=vga,vgamem_mb=32,ram_size_mb=128,vram_size_mb=64,bus=pci.0,addr=0x2",
			"-device qxl,id=vga2,vgamem_mb=32,ram_size_mb=128,vram_size_mb=64,bus=pci.0,addr=0x19"}, never: []string{"max_outputs", "-global qxl"}},
		{name: "screens of others", config: "vga: qxl3", want: []string{"-device qxl-vga,id=vga,max_outputs=4,bus=pci.0,addr=0x2",
			"-global qxl-vga.ram_size=134217728 -global qxl-vga.vram_size=67108864"}, never: []string{"vga1"}},
		{name: "large screens of others", config: "vga: qxl2,memory=32", want: []string{"-global qxl-vga.ram_size=268435456 -global qxl-vga.vram_size=134217728"}},
		{name: "spice beside virtio", config: "vga: virtio,clipboard=vnc,memory=64", want: []string{"-device virtio-vga,id=vga,max_hostmem=67108864,bus=pci.0,addr=0x2",
			"-chardev qemu-vdagent,id=vdagent,name=vdagent,clipboard=on"}},
		{name: "slots of old", config: "machine: q35\nostype: l26\nmeta: creation-qemu=6.0.0", want: []string{"-global ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off"}},
		{name: "slots since 6.1", config: "machine: q35\nostype: l26\nbios: ovmf\nmeta: creation-qemu=8.1.5,ctime=1700000000", never: []string{"bridge-support"}},
		{name: "slots of a pinned machine", config: "machine: pc-q35-8.1\nostype: l26\nbios: ovmf", never: []string{"bridge-support"}},
		{name: "sleep before the rule", config: "machine: pc-q35-9.2", never: []string{"disable_s"}},
		{name: "sleep", config: "machine: pc-i440fx-9.2+pve1,enable-s3=1", want: []string{"-global PIIX4_PM.disable_s4=1"}, never: []string{"disable_s3"}},
		{name: "aarch64", config: "arch: aarch64\nbios: ovmf\nide2: none,media=cdrom\nserial0: socket\nserial1: socket\ncpu: host", want: []string{"-cpu max",
			"-machine pflash0=pflash0,pflash1=drive-efidisk0,accel=tcg,type=virt", "-device pci-bridge,id=pci.1,chassis_nr=1,bus=pcie.0,addr=0x1e",
			"-device ahci,id=ide,bus=pcie.0,addr=0x1d", "-device ide-cd,bus=ide.1,unit=0,id=ide2,bootindex=200", "-serial chardev:serial0",
			"-device pci-serial,chardev=serial1,id=serial1,bus=pci.2,addr=0x1c", "-device usb-kbd,id=keyboard,bus=ehci.0,port=2"}},
		{name: "the fourth bridge", config: "machine: pc-q35-11.1", want: []string{"-device pci-bridge,id=pci.4,chassis_nr=4,bus=pci.1,addr=0x1c"}},
		{name: "before the fourth bridge", config: "machine: pc-q35-11.0+pve2\nmeta: creation-qemu=11.1.3", never: []string{"pci.4"}},
		{name: "megasas", config: "scsihw: megasas\nscsi2: local:100/a.raw", want: []string{"scsi-hd,bus=scsihw0.0,channel=0,scsi-id=0,lun=2,drive=drive-scsi2,id=scsi2,device_id=drive-scsi2,write-cache=on"}},
		{name: "a serial number names the disk", config: "machine: pc-i440fx-9.2\nscsi0: local:100/a.raw,serial=db", never: []string{"device_id"}},
		{name: "the guest agent's port is the last", config: "agent: 1,type=isa\nserial0: socket", want: []string{"isa-serial,chardev=serial0 -chardev socket,id=qga0,path=/run/q/100.qga,server=on,wait=off"}},
		{name: "SeaBIOS on a serial port", config: "vga: serial0\nserial0: socket", want: []string{"-nographic", "-machine accel=tcg,smm=off,type=pc"}},
		{name: "UEFI on a serial port", config: "bios: ovmf\nvga: serial0\nserial0: socket", never: []string{"smm"}},
		{name: "old boot ROM", config: "machine: pc-i440fx-6.0.pxe\nnet0: e1000", want: []string{"id=net0,romfile=pxe-e1000.rom,bootindex=300"}},
		{name: "legacy layout", config: "pci-layout: legacy\nmachine: pc-i440fx-11.1\nscsihw: megasas\nscsi2: local:100/a.raw\nvirtiofs1: share\nusb0: 1234:5678", never: []string{"pci.4", "lun="},
			want: []string{"id=virtiofs1,bus=pci.2,addr=0x1a", "usb-host,bus=ehci.0,vendorid=0x1234,productid=0x5678,id=usb0"}},
		{name: "args come last", config: "args: -append 'a b'", want: []string{"-append a b"}},
	} {
		host, volume := plain()
		command, err := build(host, volume, c.config)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		line := strings.Join(command.Args, " ") + " "
		for _, want := range c.want {
			if !strings.Contains(line, want+" ") {
				t.Errorf("%s: no %s\nin %s", c.name, want, line)
			}
		}
		for _, never := range c.never {
			if strings.Contains(line, never) {
				t.Errorf("%s: %s\nin %s", c.name, never, line)
			}
		}
	}
}

func TestWhatCannotBeHonouredNamesItsKey(t *testing.T) {
	for _, c := range []struct{ config, key string }{
		{"net0: virtio,bridge=nowhere", "net0"}, {"net1: carrier-pigeon", "net1"}, {"net0: virtio,bridge=vmbr0,mtu=9000", "net0"}, {"net0: virtio,bridge=vmbr0,mtu=500", "net0"}, {"scsi0: local:100/missing.raw", "scsi0"},
		{"virtio0: none,media=cdrom", "virtio0"}, {"ide2: cdrom,media=cdrom", "ide2"}, {"scsi1: local:100/a.raw,iops=x", "scsi1"},
		{"machine: vax", "machine"}, {"machine: pc-i440fx-9.0+pve9", "machine"}, {"machine: pc,viommu=intel", "machine"},
		{"vcpus: 2", "vcpus"}, {"affinity: all", "affinity"}, {"cores: many", "cores"}, {"memory: 4", "memory"}, {"memory: 1600\nnuma: 1\nhotplug: memory", "memory"}, {"hotplug: memory", "hotplug"}, {"cpu: kvm64,phys-bits=32\nnuma: 1\nhotplug: memory\nmemory: 3072", "memory"}, {"hugepages: 2", "hugepages"},
		{"cpu: custom-unknown", "cpu"}, {"bios: coreboot", "bios"}, {"bios: ovmf\ncpu: kvm32", "cpu"}, {"vga: hercules", "vga"}, {"vga: serial0", "vga"}, {"usb0: nothing", "usb0"},
		{"usb9: spice", "usb9"}, {"hostpci0: mapping=x", "hostpci0"}, {"hostpci0: 01:00,pcie=1", "hostpci0"}, {"amd-sev: es", "amd-sev"},
		{"intel-tdx: tdx", "intel-tdx"}, {"virtiofs0: nothing", "virtiofs0"}, {"hostpci0: 00:02.0,legacy-igd=1", "hostpci0"}, {"usb0: mapping=lost", "usb0"},
		{"machine: virt", "machine"}, {"arch: aarch64", "bios"}, {"arch: aarch64\nbios: ovmf\nparallel0: /dev/parport0", "parallel0"},
		{"arch: vax", "arch"}, {"args: 'open", "args"}, {"smbios1: uuid=x,base64=1,serial=!", "smbios1"},
	} {
		host, volume := plain()
		_, err := build(host, volume, c.config)
		if about, ok := errors.AsType[*cmdline.KeyError](err); !ok || about.Key != c.key {
			t.Errorf("%q: %v, want an error about %s", c.config, err, c.key)
		}
	}
}

func TestReservedPCIDevicesReplaceTheFirstChoice(t *testing.T) {
	host, volume := plain()
	g := cmdline.Guest{VMID: 100, Volume: volume, Config: mainSection("hostpci0: mapping=gpus,driver=keep\nhostpci1: 02:00.4,mdev=nvidia-7"), PCI: map[string]cmdline.PCIAssignment{
		"hostpci0": {Functions: []string{"0000:01:00.5"}}, "hostpci1": {Functions: []string{"0000:02:00.4"}, NVIDIA: true},
	}}
	command, err := cmdline.Build(g, host)
	for _, want := range []string{"host=0000:01:00.5,id=hostpci0", "host=0000:02:00.4,id=hostpci1", "-uuid 00000001-0000-0000-0000-000000000100"} {
		if args := strings.Join(command.Args, " "); err != nil || !strings.Contains(args, want) {
			t.Errorf("got %s, %v; want %s in it", args, err, want)
		}
	}
	want := []cmdline.PCIRequest{
		{Key: "hostpci0", Choices: [][]string{{"0000:01:00.4"}, {"0000:01:00.5"}}, KeepDriver: true},
		{Key: "hostpci1", Choices: [][]string{{"0000:02:00.4"}}, Mdev: "nvidia-7", UUID: "00000001-0000-0000-0000-000000000100"},
	}
	if !reflect.DeepEqual(command.PCI, want) {
		t.Errorf("got the requests %+v, want %+v", command.PCI, want)
	}
}

func TestKVMGivesEnlightenmentsAndEnforces(t *testing.T) {
	host, volume := plain()
	host.KVM = true
	command, err := build(host, volume, "ostype: win11\ncpu: Haswell,hidden=1")
	if err != nil {
		t.Fatal(err)
	}
	i := slices.Index(command.Args, "-cpu")
	want := "Haswell,enforce,hv_ipi,hv_relaxed,hv_reset,hv_runtime,hv_spinlocks=0x1fff,hv_stimer,hv_synic,hv_time,hv_vapic,hv_vpindex,kvm=off,+kvm_pv_eoi,+kvm_pv_unhalt,vendor=GenuineIntel"
	if command.Args[i+1] != want {
		t.Errorf("-cpu %s\nwant %s", command.Args[i+1], want)
	}
	if command, err = build(host, volume, "kvm: 0"); err != nil || !strings.Contains(strings.Join(command.Args, " "), "accel=tcg") {
		t.Errorf("kvm: 0 gives %v, %v", command.Args, err)
	}
}

func TestOnlyWindowsGetsFileHandlesForSharedDirectories(t *testing.T) {
	host, volume := plain()
	for ostype, want := range map[string]bool{"win11": true, "l26": false} {
		command, err := build(host, volume, "virtiofs0: share\nostype: "+ostype)
		if err != nil || command.Shares[0].FileHandles != want {
			t.Errorf("%s: got %+v, %v; want file handles: %t", ostype, command.Shares, err, want)
		}
	}
}

func TestEveryNumberedDeviceHasAPlaceOfItsOwn(t *testing.T) {
	host, volume := plain()
	seen := map[string]string{}
	var config []string
	for n := range 32 {
		config = append(config, fmt.Sprintf("net%d: e1000=BC:24:11:00:00:%02x", n, n))
	}
	for n := range 16 {
		config = append(config, fmt.Sprintf("virtio%d: local:100/v%d.raw", n, n))
	}
	for n := range 31 {
		config = append(config, fmt.Sprintf("scsi%d: local:100/s%d.raw", n, n))
	}
	config = append(config, "scsihw: virtio-scsi-single", "sata0: local:100/a.raw", "rng0: /dev/urandom", "agent: 1", "audio0: device=AC97",
		"ivshmem: size=1", "watchdog: i6300esb", "vga: qxl4", "ostype: win10", "usb0: spice,usb3=1", "hostpci0: 01:00.0", "hostpci2: 02:00.0", "hostpci15: 03:00.0")
	command, err := build(host, volume, strings.Join(config, "\n"))
	if err != nil {
		t.Fatal(err)
	}
	for i, arg := range command.Args {
		_, place, ok := strings.Cut(arg, ",bus=pci.")
		if command.Args[max(i-1, 0)] != "-device" || !ok {
			continue
		}
		bus, rest, _ := strings.Cut(place, ",addr=")
		slot, _, _ := strings.Cut(rest, ",")
		if other := seen[bus+" "+slot]; other != "" {
			t.Errorf("%s lies where %s does", arg, other)
		}
		seen[bus+" "+slot] = arg
	}
	if len(seen) < 90 {
		t.Errorf("only %d places seen", len(seen))
	}
}

func TestHotMemoryFitsTheCPU(t *testing.T) {
	for _, c := range []struct {
		cpu  string
		bits int // of the node
		kvm  bool
		want string
	}{
		{"kvm64", 46, true, "524288M"}, {"kvm64", 39, true, "131072M"}, {"host", 39, true, "131072M"}, {"host", 46, true, "4194304M"},
		{"host", 46, false, "524288M"}, {"EPYC,phys-bits=host", 43, true, "2097152M"}, {"EPYC,phys-bits=36", 46, true, "32768M"}, {"max", 0, true, "524288M"},
	} {
		host, volume := plain()
		host.KVM, host.AddressBits = c.kvm, c.bits
		command, err := build(host, volume, "numa: 1\nmemory: 1024\nhotplug: memory\ncpu: "+c.cpu)
		if err != nil || !strings.HasSuffix(argument(command.Args, "-m"), ",maxmem="+c.want) {
			t.Errorf("%+v: %v, %v", c, command.Args, err)
		}
	}
}

// TestSealedGuestsReachNothing checks what leads out of a guest on a host that keeps it in.
func TestSealedGuestsReachNothing(t *testing.T) {
	host, volume := plain()
	host.Sealed = true
	c, err := build(host, volume, "net0: virtio=BC:24:11:00:00:01\nargs: -kernel /k -netdev tap,id=x -append 'a -b' -S")
	if err != nil {
		t.Fatal(err)
	}
	line := strings.Join(c.Args, " ")
	for _, want := range []string{"-netdev user,id=net0,hostname=vm100,restrict=on", "-kernel /k -append a -b"} {
		if !strings.Contains(line, want) {
			t.Errorf("no %q in %s", want, line)
		}
	}
	if want := []string{"args: -netdev is left out", "args: -S is left out"}; !slices.Equal(c.Warnings, want) || strings.Contains(line, "tap") {
		t.Errorf("%q, %s", c.Warnings, line)
	}
}
