package cmdline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/network/bridgeport"
	"etcpve/agents/qemu/machine/config"
	"etcpve/agents/qemu/machine/qdev"
	"etcpve/cfs/layout"
)

// A NIC is one network card of a guest.
type NIC struct {
	Key      string
	Netdev   qdev.Device // its backend, whose driver is the type
	Device   qdev.Device
	Tap      *bridgeport.Port // nil for a NIC without a bridge
	LinkDown bool
}

// nicDrivers are the models and QEMU's names for them.
var nicDrivers = map[string]string{
	"virtio": "virtio-net-pci", "e1000": "e1000", "e1000-82540em": "e1000", "e1000-82544gc": "e1000-82544gc",
	"e1000-82545em": "e1000-82545em", "e1000e": "e1000e", "i82551": "i82551", "i82557b": "i82557b",
	"i82559er": "i82559er", "ne2k_isa": "ne2k_isa", "ne2k_pci": "ne2k_pci", "pcnet": "pcnet",
	"rtl8139": "rtl8139", "vmxnet3": "vmxnet3",
}

// MTUs: the one that a guest expects of a NIC that says nothing, and the least that
// every host on the Internet can take.
const usualMTU, leastMTU = 1500, 576

// NICOptions splits the value of a net key and puts the model and the MAC
// address under "model" and "macaddr", however they were written.
func NICOptions(c Config, key string) (Options, error) {
	o, err := c.Options(key, "model")
	if err != nil {
		return nil, err
	}
	for model := range nicDrivers {
		if mac, ok := o[model]; ok {
			o["model"], o["macaddr"] = model, mac
			delete(o, model)
		}
	}
	if nicDrivers[o["model"]] == "" {
		return nil, config.Errorf(key, "unknown model %q", o["model"])
	}
	return o, nil
}

func (b *builder) nics() error {
	for _, key := range b.config.Indexed("net") {
		n, err := b.nic(key)
		if err != nil {
			return err
		}
		b.arg("-netdev", n.Netdev.String())
		b.add(n.Device)
		if n.Tap != nil {
			b.cmd.Taps = append(b.cmd.Taps, *n.Tap)
		}
	}
	return nil
}

// NICOf returns one NIC of a guest, for plugging it in while the guest runs.
func NICOf(g Guest, h Host, key string) (NIC, error) {
	b, err := newBuilder(g, h)
	if err != nil {
		return NIC{}, err
	}
	return b.nic(key)
}

func (b *builder) nic(key string) (n NIC, err error) {
	o, err := NICOptions(b.config, key)
	if err != nil {
		return n, err
	}
	at, err := b.pci(key)
	if err != nil {
		return n, err
	}
	n = NIC{Key: key, LinkDown: o.Bool("link_down", false)}
	mtu := 0
	if bridge := o["bridge"]; bridge != "" {
		var ok bool
		if mtu, ok = b.host.Bridge(bridge); !ok {
			return n, config.Errorf(key, "bridge '%s' does not exist", bridge)
		}
		switch own, _ := strconv.Atoi(o["mtu"]); {
		case own > mtu && mtu > 0:
			return n, config.Errorf(key, "mtu %d exceeds the MTU %d of bridge '%s'", own, mtu, bridge)
		case own > 1 && own < leastMTU:
			return n, config.Errorf(key, "mtu %d is below the minimum of %d for IP", own, leastMTU)
		}
		tap := bridgeport.Of(layout.QEMU, b.VMID, key, o)
		n.Tap = &tap
	}
	if o["rate"] != "" && n.Tap == nil {
		b.warn(key, "rate is not applied to a NIC without a bridge")
	}
	queues, _ := strconv.Atoi(o["queues"])
	n.Netdev = b.netdev(key, o, queues)
	virtio := o["model"] == "virtio"
	n.Device = qdev.New(nicDrivers[o["model"]], "netdev", key).With(at...).With("id", key)
	if o["model"] == "ne2k_isa" && b.machine.ARM {
		return n, config.Errorf(key, "this NIC model needs an ISA bus, which an aarch64 guest does not have")
	}
	if o["model"] == "ne2k_isa" {
		n.Device = qdev.New("ne2k_isa", "netdev", key, "id", key)
	}
	if o["macaddr"] != "" {
		n.Device = n.Device.With("mac", o["macaddr"])
	}
	if virtio {
		n.Device = n.Device.With(b.virtioNet(key, o, queues, mtu)...)
	}
	n.Device = n.Device.With(b.bootROM(o["model"])...)
	if index, ok := b.boot[key]; ok && o["model"] != "ne2k_isa" {
		n.Device = n.Device.With("bootindex", index)
	}
	return n, nil
}

// netdev is the backend: QEMU makes the tap, so that it goes with QEMU.
func (b *builder) netdev(key string, o Options, queues int) qdev.Device {
	if o["bridge"] == "" {
		name := b.config["name"]
		if name == "" {
			name = fmt.Sprintf("vm%d", b.VMID)
		}
		d := qdev.New("user", "id", key, "hostname", name)
		if b.host.Sealed || slices.Contains(b.Restricted, key) {
			d = d.With("restrict", true)
		}
		return d
	}
	d := qdev.New("tap", "id", key, "ifname", bridgeport.Name(layout.QEMU, b.VMID, key), "script", "no", "downscript", "no")
	if b.host.VhostNet && b.kvm() && o["model"] == "virtio" {
		d = d.With("vhost", true)
	}
	if queues > 1 && o["model"] == "virtio" {
		d = d.With("queues", queues)
	}
	return d
}

// bootROM selects the ROM without UEFI drivers for a machine type that ends in ".pxe".
func (b *builder) bootROM(model string) []any {
	hasOldROM := model == "virtio" || !b.isLegacy() && slices.Contains([]string{"e1000", "pcnet", "rtl8139"}, model)
	if !hasOldROM || !b.machine.PXE && !b.configuredMachine().PXE {
		return nil
	}
	return []any{"romfile", "pxe-" + model + ".rom"}
}

// lacksHostTunnel reports whether a virtio NIC must not offer to segment the guest's UDP tunnels.
// QEMU offers that since 10.2, and some guest kernels then send wrong checksums.
func (b *builder) lacksHostTunnel(key string, o Options) bool {
	if !b.host.QEMU.AtLeast(10, 2) {
		return false
	}
	if !b.isLegacy() {
		return !o.Bool("host-tunnel", !b.machine.PinnedLevel(11, 0, 1))
	}
	if !o.Bool("host-tunnel", true) {
		b.warn(key, "host-tunnel=0 has no effect with the legacy PCI layout; set 'pci-layout: proxmox'")
	}
	return false
}

// virtioNet are the properties only a virtio NIC has; bridge is the MTU of its
// bridge, 0 without one.
func (b *builder) virtioNet(key string, o Options, queues, bridge int) (props []any) {
	modern := b.machine.Pinned(7, 1)
	if queues > 1 && (o["bridge"] != "" || b.hasProxmoxState()) {
		props = append(props, "vectors", 2*queues+2, "mq", true)
		if modern {
			props = append(props, "packed", true)
		}
	}
	if modern {
		props = append(props, "rx_queue_size", 1024, "tx_queue_size", 256)
	}
	if b.lacksHostTunnel(key, o) {
		props = append(props, "host_tunnel", false)
	}
	mtu, _ := strconv.Atoi(o["mtu"])
	if mtu < 2 {
		mtu = bridge
	}
	if mtu == usualMTU && bridge > 0 && !b.machine.PinnedLevel(10, 0, 1) {
		mtu = 0 // to say it makes other hardware than not to
	}
	if was, ok := b.runningMTU(key); ok {
		mtu = was
	}
	if mtu > 0 {
		props = append(props, "host_mtu", mtu)
	}
	return props
}

// RunningMTU is the setting of a saved state that has the MTU each NIC offered
// to the guest when it was saved, as "net0=1500,net1=9000".
const RunningMTU = "running-nets-host-mtu"

// runningMTU is the MTU that a NIC has to offer for a saved state to fit it.
func (b *builder) runningMTU(key string) (mtu int, ok bool) {
	for nic := range strings.SplitSeq(b.config[RunningMTU], ",") {
		if name, value, _ := strings.Cut(nic, "="); name == key {
			mtu, err := strconv.Atoi(value)
			return mtu, err == nil
		}
	}
	return 0, false
}
