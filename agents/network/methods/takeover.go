package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/network/hostnet"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// portsIn returns the ports and members that the settings of an interface, or of a request, name.
func portsIn(settings map[string]string) []string {
	return interfaces.List(settings["bridge_ports"] + " " + settings["slaves"] + " " + settings["ovs_ports"])
}

// takeOver moves the addresses of the new ports of a bridge or bond to it. It returns the file after
// that, and the values of the request completed so that they keep what was moved.
func (d domain) takeOver(ctx context.Context, f *interfaces.File, c *method.Call, values schema.Values) (*interfaces.File, schema.Values, error) {
	name, before := values["iface"], f
	var present []string
	if i := f.Interfaces[name]; i != nil {
		present = portsIn(i.Set)
	}
	values = maps.Clone(values)
	for _, port := range portsIn(values) {
		p := f.Interfaces[port]
		if p == nil || port == name || !p.Autostart || !p.HasAddress() || p.Type == interfaces.OVSInt || slices.Contains(present, port) || isPort(f, port) {
			continue
		}
		if err := d.checkFilterRules(ctx, f, port, name); err != nil {
			return nil, nil, err
		}
		text, err := f.MoveAddresses(port, name)
		if err != nil {
			return nil, nil, refusal(err)
		}
		if f, err = d.parse(text); err != nil {
			return nil, nil, err
		}
		keepLeasedGateway(p, port, values)
		for _, file := range d.filesNaming(port) {
			c.Warnf("%s mentions %s, whose packets will pass %s instead; change it to that", file, port, name)
		}
	}
	if f == before {
		return f, values, nil
	}
	i := f.Interfaces[name]
	for _, end := range []string{"", "6"} {
		if values["cidr"+end]+values["address"+end] == "" && i.Set["cidr"+end] != "" {
			values["cidr"+end] = i.Set["cidr"+end]
		}
	}
	if values["dhcp"] != "1" {
		delete(values, "dhcp")
	}
	values["autostart"] = "1"
	values["delete"] = strings.Join(slices.DeleteFunc(schema.SplitList(values["delete"]), func(key string) bool { return key == "dhcp" || strings.HasPrefix(key, "gateway") }), ",")
	return f, values, nil
}

// isPort reports whether a bridge or bond of a file has an interface.
func isPort(f *interfaces.File, name string) bool {
	for _, i := range f.Interfaces {
		if slices.Contains(portsIn(i.Set), name) {
			return true
		}
	}
	return false
}

// keepLeasedGateway adds the gateway of a port's lease to a request that replaces DHCP with an address in its subnet.
func keepLeasedGateway(p *interfaces.Interface, port string, values schema.Values) {
	subnet, err := netip.ParsePrefix(cmp.Or(values["cidr"], values["address"]+"/"+interfaces.Length(values["netmask"])))
	if err != nil || p.Set["method"] != "dhcp" || values["gateway"] != "" {
		return
	}
	if gateway, link := hostnet.DefaultGateway(4); link == port && subnet.Contains(gateway) {
		values["gateway"] = gateway.String()
	}
}

// filesForIP are where other programs usually name the interface that has the machine's address.
var filesForIP = []string{"etc/nftables.conf", "etc/iptables/rules.v[46]", "etc/iptables*rules", "etc/ufw/*.rules", "etc/sysctl.conf", "etc/sysctl.d/*.conf",
	"etc/wireguard/*.conf", "etc/keepalived/keepalived.conf", "etc/dhcp/dhclient.conf", "etc/network/if-*up.d/*"}

// filesNaming returns those of the machine and of the node's firewall that name an interface.
func (d domain) filesNaming(name string) (files []string) {
	mentions := func(root fs.FS, path string) bool {
		content, _ := fs.ReadFile(root, path) // only a hint is lost
		return interfaces.Mentions(string(content), name)
	}
	machine := os.DirFS(d.Host.Root)
	for _, pattern := range filesForIP {
		paths, _ := fs.Glob(machine, pattern) // the patterns are valid
		for _, path := range paths {
			if mentions(machine, path) {
				files = append(files, "/"+path)
			}
		}
	}
	for _, path := range []string{layout.HostFirewallPath(d.Host.Name), layout.ClusterFirewall} {
		if mentions(d.Host.Tree, path) {
			files = append(files, path)
		}
	}
	return files
}

// firstBridge puts a bridge on a card, and applies that.
func (d domain) firstBridge(ctx context.Context, c *method.Call) (any, error) {
	if _, isStaged, err := d.text(); err != nil {
		return nil, err
	} else if isStaged {
		return nil, errStaged
	}
	f, err := d.read()
	if err != nil {
		return nil, err
	}
	_, uplink := hostnet.DefaultGateway(4)
	port, err := chooseCard(f, c.Values["port"], uplink)
	if err != nil {
		return nil, err
	}
	values := schema.Values{"iface": cmp.Or(c.Values["iface"], "vmbr0"), "type": interfaces.Bridge, "autostart": "1", "bridge_ports": port}
	if err := d.createWith(ctx, c, values); err != nil {
		return nil, err
	}
	return d.apply(ctx, c)
}

var errStaged = errors.New("the node has pending network changes; apply or revert them first")

// chooseCard returns the interface whose address a first bridge takes over: the one that was asked
// for, or else the one with the default gateway, or the only one with an address.
func chooseCard(f *interfaces.File, asked, uplink string) (string, error) {
	var cards []string
	for _, name := range slices.Sorted(maps.Keys(f.Interfaces)) {
		i := f.Interfaces[name]
		canBePort := slices.Contains([]string{interfaces.Ethernet, interfaces.Bond, interfaces.VLAN, interfaces.Unknown}, i.Type)
		if canBePort && i.Autostart && i.HasAddress() && i.NeedsIfupdown() == "" && !isPort(f, name) {
			cards = append(cards, name)
		}
	}
	switch {
	case slices.Contains(cards, cmp.Or(asked, uplink)):
		return cmp.Or(asked, uplink), nil
	case asked != "":
		return "", method.BadParameter(map[string]string{"port": asked + " is not a wired network card with an address in the node's network configuration"})
	case len(cards) == 0:
		return "", errors.New("no wired network card has an address in the node's network configuration; the node may already have a bridge, or another program manages its network")
	case len(cards) > 1 || uplink != "":
		return "", method.BadParameter(map[string]string{"port": fmt.Sprintf("is required; choose one of %s", strings.Join(cards, ", "))})
	}
	return cards[0], nil
}
