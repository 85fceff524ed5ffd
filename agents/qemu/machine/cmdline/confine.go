package cmdline

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/confine"
)

// PrivateExt is the ending of the one directory in which a VM's QEMU may create files, and connect
// to sockets that are made after its start.
const PrivateExt = "d"

// PrivateFile returns a place in that directory.
func PrivateFile(dir string, vmid uint32, name string) string {
	return filepath.Join(RunFile(dir, vmid, PrivateExt), name)
}

// The options of QEMU's seccomp sandbox. QEMU applies it before it becomes a daemon, for which it
// needs fork and setsid: spawn=deny and elevateprivileges would stop that.
const (
	sandbox       = "on,obsolete=deny,resourcecontrol=deny"
	sandboxOfArgs = "on" // they may run helpers and set priorities
)

func (b *builder) allow(files confine.Files) { b.cmd.Files = *b.cmd.Files.With(files) }
func (b *builder) allowRead(paths ...string) { b.allow(confine.Files{Read: paths}) }
func (b *builder) allowWrite(paths ...string) {
	b.allow(confine.Files{Write: paths})
}

// confinement adds what every VM may open, and the devices of the node that its settings name.
func (b *builder) confinement() error {
	b.allow(confine.Files{
		Listen: []string{b.host.RunDir},
		Write:  []string{b.runFile("pid"), b.runFile("log"), b.runFile(PrivateExt), "/dev/kvm", "/dev/net/tun", "/dev/vhost-net"},
		Read:   []string{"/run/udev/data", "/run/qemu"}, // USB devices, and the modules of a QEMU that was upgraded
	})
	b.allowWrite("/dev/bus/usb") // devices may be hot-plugged, and get a new node whenever they are reconnected
	for _, key := range slices.Concat(b.config.Indexed("serial"), b.config.Indexed("parallel")) {
		if path := b.config[key]; filepath.IsAbs(path) {
			b.allowWrite(path)
		}
	}
	if len(b.config.Indexed("hostpci")) > 0 {
		b.allowWrite("/dev/vfio", "/dev/iommu")
		b.allowRead("/sys/kernel/iommu_groups")
	}
	if kind, _, _ := b.screen(); kind == "virtio-gl" { // which has been read before
		b.allowWrite("/dev/dri", "/dev/udmabuf")
		b.allowWrite("/dev/nvidiactl", "/dev/nvidia-modeset", "/dev/nvidia0", "/dev/nvidia1", "/dev/nvidia2", "/dev/nvidia3")
		b.allowRead("/etc/glvnd", "/etc/drirc")
	}
	if b.config["amd-sev"] != "" {
		b.allowWrite("/dev/sev")
	}
	return nil
}

// confineArgs adds the sandbox, and the files that the operator's args name. Any option whose files
// are not known here leaves the VM unconfined.
func (b *builder) confineArgs(args []string) {
	for i := 0; i < len(args) && b.cmd.Unconfined == ""; i += 2 {
		option, value := args[i], strings.Join(args[i+1:min(i+2, len(args))], "")
		switch {
		case option == "-kernel" || option == "-initrd" || option == "-dtb":
			b.allowRead(append(strings.Split(value, ","), value)...)
		case option == "-append" || option == "-cpu":
		case option == "-smbios" && !strings.Contains(value, "file=") && !strings.Contains(value, "path="):
		default:
			b.cmd.Unconfined = fmt.Sprintf("args: %s may need any file of the node", option)
		}
	}
	switch {
	case b.cmd.Unconfined == "":
		b.arg("-sandbox", sandbox)
	case !slices.Contains(args, "-sandbox") && !slices.Contains(args, "--sandbox"):
		b.arg("-sandbox", sandboxOfArgs)
	}
}
