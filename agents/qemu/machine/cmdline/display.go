package cmdline

import (
	"fmt"
	"strconv"
	"strings"

	"etcpve/agents/qemu/machine/config"
	"etcpve/agents/qemu/machine/qdev"
)

// screen returns the kind of the first graphics card and its options. A guest
// with a card of the node gets no other unless it asks.
func (b *builder) screen() (kind string, o Options, err error) {
	o, err = b.config.Options("vga", "type")
	switch kind = o["type"]; {
	case kind == "" && b.config.GraphicsCard() && b.config["vga"] == "":
		kind = "none"
	case kind == "" && b.machine.ARM:
		kind = "virtio"
	case kind == "" && b.config.Windows() > 0 && b.config.Windows() < vista:
		kind = "cirrus" // which it has a driver for
	}
	return kind, o, err
}

// hasSPICE reports whether a kind of graphics card brings a SPICE server along.
func hasSPICE(kind string) bool {
	return strings.HasPrefix(kind, "qxl") || strings.HasPrefix(kind, "virtio")
}

// isHeadless reports whether a kind of graphics card stands for none.
func isHeadless(kind string) bool { return kind == "none" || strings.HasPrefix(kind, "serial") }

// hasSerialBIOS reports whether SeaBIOS shows its screen on the first serial port. It then has to do
// without system management mode. A state of the legacy layout may have been saved with that mode in use.
func (b *builder) hasSerialBIOS() bool {
	kind, _, _ := b.screen() // display reports the error
	mayNeedSMM := b.isLegacy() && b.Resumes
	return isHeadless(kind) && b.config["bios"] != "ovmf" && !b.machine.ARM && !mayNeedSMM
}

// display picks where the guest's screen goes.
func (b *builder) display() error {
	kind, _, err := b.screen()
	if err != nil {
		return err
	}
	switch {
	case b.hasSerialBIOS():
		b.arg("-vga", "none", "-nographic")
	case isHeadless(kind):
		b.arg("-vga", "none", "-display", "none")
	default:
		b.arg("-vnc", "unix:"+qdev.Escape(b.runFile("vnc"))+",password=on")
	}
	return nil
}

// vgaDrivers are the values of vga and QEMU's names for them.
var vgaDrivers = map[string]string{
	"": "VGA", "std": "VGA", "cirrus": "cirrus-vga", "vmware": "vmware-svga", "virtio": "virtio-vga", "virtio-gl": "virtio-vga-gl",
	"qxl": "qxl-vga", "qxl2": "qxl-vga", "qxl3": "qxl-vga", "qxl4": "qxl-vga",
}

// graphics adds the graphics cards, and SPICE for those that speak it.
func (b *builder) graphics() error {
	kind, o, err := b.screen()
	if err != nil || kind == "none" {
		return err
	}
	if strings.HasPrefix(kind, "serial") {
		if b.config[kind] == "" {
			return config.Errorf("vga", "the display is a serial port, but the VM has no %s; add it", kind)
		}
		return nil
	}
	driver, ok := vgaDrivers[kind]
	if !ok {
		return config.Errorf("vga", "unknown type %q", kind)
	}
	if err := b.card(driver, o); err != nil {
		return err
	}
	if kind == "virtio-gl" {
		b.arg("-display", "egl-headless,gl=core")
	}
	switch {
	case o["clipboard"] == "vnc":
		b.arg("-chardev", "qemu-vdagent,id=vdagent,name=vdagent,clipboard=on")
	case hasSPICE(kind):
		b.arg("-chardev", "spicevmc,id=vdagent,name=vdagent")
	default:
		return nil
	}
	if err := b.agentPort(); err != nil || !hasSPICE(kind) {
		return err
	}
	if err := b.screens(kind, o); err != nil {
		return err
	}
	return b.spice()
}

// card adds the first graphics card.
func (b *builder) card(driver string, o Options) error {
	at := []any{"bus", "pcie.0", "addr", "0x1"}
	if !b.machine.Q35 {
		var err error
		if at, err = b.pci("vga"); err != nil {
			return err
		}
	}
	if b.machine.ARM {
		driver = strings.Replace(driver, "virtio-vga", "virtio-gpu", 1) // there is no VGA to be compatible with
	}
	d := qdev.New(driver, "id", "vga")
	if memory, _ := strconv.Atoi(o["memory"]); memory > 0 {
		switch driver {
		case "qxl-vga":
			d = d.With(qxlMemory(memory)...)
		case "virtio-vga", "virtio-vga-gl", "virtio-gpu", "virtio-gpu-gl":
			d = d.With("max_hostmem", memory<<20)
		default:
			d = d.With("vgamem_mb", memory)
		}
	}
	if driver == "qxl-vga" && b.oneCard() && b.machine.Pinned(4, 1) {
		d = d.With("max_outputs", 4)
	}
	if driver == "VGA" && b.config.Windows() > 0 && b.config["bios"] != "ovmf" {
		d = d.With("edid", false) // Windows on SeaBIOS offers only one resolution with it
	}
	b.add(d.With(at...))
	return nil
}

// qxlMemory shares out the memory of one card, of which the picture takes so many
// MiB: https://www.spice-space.org/multiple-monitors.html
func qxlMemory(picture int) []any {
	return []any{"vgamem_mb", picture, "ram_size_mb", 4 * picture, "vram_size_mb", 2 * picture}
}

// oneCard reports whether the guest shows up to four screens with one qxl card.
func (b *builder) oneCard() bool {
	return b.config["ostype"] == "" || b.config["ostype"] == "other" || b.config.Linux()
}

// agentPort adds the channel to the clipboard agent in the guest.
func (b *builder) agentPort() error {
	at, err := b.pci("spice")
	if err != nil {
		return err
	}
	b.add(qdev.New("virtio-serial", "id", "spice").With(at...))
	b.add(qdev.New("virtserialport", "chardev", "vdagent", "name", "com.redhat.spice.0"))
	return nil
}

// screens adds those beyond the first: a card each for Windows, more memory on the
// one card for all others.
func (b *builder) screens(kind string, o Options) error {
	n, _ := strconv.Atoi(strings.TrimPrefix(kind, "qxl"))
	if n < 2 {
		return nil
	}
	picture, _ := strconv.Atoi(o["memory"])
	if b.config.Windows() == 0 {
		ram, vram := 128, 64
		if picture > 0 {
			ram, vram = 4*n*picture, 2*n*picture
		}
		b.arg("-global", fmt.Sprintf("qxl-vga.ram_size=%d", ram<<20), "-global", fmt.Sprintf("qxl-vga.vram_size=%d", vram<<20))
		return nil
	}
	for i := 1; i < n; i++ {
		id := fmt.Sprintf("vga%d", i)
		at, err := b.pci(id)
		if err != nil {
			return err
		}
		memory := []any{"ram_size", 64 << 20, "vram_size", 32 << 20}
		if picture > 0 {
			memory = qxlMemory(picture)
		}
		b.add(qdev.New("qxl", "id", id).With(memory...).With(at...))
	}
	return nil
}

// spice adds a SPICE server on a socket of this node. It lets nobody in before it is told
// a password.
func (b *builder) spice() error {
	o, err := b.config.Options("spice_enhancements", "")
	if err != nil {
		return err
	}
	if o.Bool("foldersharing", false) {
		b.arg("-chardev", "spiceport,id=foldershare,name=org.spice-space.webdav.0")
		b.add(qdev.New("virtserialport", "chardev", "foldershare", "name", "org.spice-space.webdav.0"))
	}
	text := "unix=on,addr=" + qdev.Escape(b.runFile("spice")) + ",seamless-migration=on"
	if video := o["videostreaming"]; video != "" {
		text += ",streaming-video=" + video
	}
	b.arg("-spice", text)
	return nil
}
