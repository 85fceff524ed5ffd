// Package methods defines the API methods for a node's network.
//
// Changes are staged in a file on the node. Applying them saves them as nodes/NODE/interfaces,
// and package hostnet takes over as it does for an editor.
package methods

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/network/hostnet"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/secret"
)

// Options say where the answers come from.
type Options struct {
	Host hostnet.Node
	Logs string // of tasks
	Run  Runner

	// Links is what the kernel has; default hostnet.ListLinks.
	Links func() ([]hostnet.Link, error)

	// FilterRules counts the kernel's rules; default hostnet.CountFilterRules.
	FilterRules func(context.Context) hostnet.RuleCounts

	// VNets returns the records of the node's VNets that a caller may see. It may be nil.
	VNets func(*method.Call) ([]method.Record, error)
}

// A Runner runs programs, as host.System does.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// A domain is the functions of the methods.
type domain struct{ Options }

// kinds are the types that can be asked for besides those of interfaces.
var kinds = map[string][]string{
	"any_bridge":       {interfaces.Bridge, interfaces.OVSBridge},
	"any_local_bridge": {interfaces.Bridge, interfaces.OVSBridge},
}

// types are those of the interfaces that can be made, and two of networks that span nodes.
var types = []string{interfaces.Bridge, interfaces.Bond, interfaces.Ethernet, interfaces.Alias, interfaces.VLAN, "fabric",
	interfaces.OVSBridge, interfaces.OVSBond, interfaces.OVSPort, interfaces.OVSInt, "vnet"}

// Table returns all methods.
func Table(o Options) []method.Method {
	d := domain{o}
	modify := method.On("/nodes/{node}", "Sys.Modify")
	names := schema.Keys{"iface": schema.Named("pve-iface").Short(2).Long(20).Must().Help("Name of the network interface.")}
	change := settings().With(schema.Keys{"type": schema.Choice(append(slices.Clone(types), interfaces.Unknown)...).Must().Help("Type of the network interface.")})
	return append(method.Table(names, d.ownMethods()...), method.Table(names,
		method.Method{At: "GET /nodes/{node}/network", Text: "List the network interfaces of a node, including pending changes.", OnNode: true, Do: d.list, Below: "iface",
			Columns: "iface type active autostart method cidr gateway bridge_ports comments",
			Keys:    schema.Keys{"type": schema.Choice(append(slices.Clone(types), "any_bridge", "any_local_bridge", "include_sdn")...).Help("List only interfaces of this type.")}},
		method.Method{At: "POST /nodes/{node}/network", Text: "Add a network interface to the node's configuration. A bridge or bond takes over the addresses, gateways and DHCP of its ports.", OnNode: true, Needs: modify, Do: method.Silent(d.create),
			Keys: change.With(names)},
		method.Method{At: "PUT /nodes/{node}/network", Text: "Apply the pending changes to the node's network configuration.", OnNode: true, Needs: modify, Do: d.apply,
			Keys: schema.Keys{"regenerate-frr": schema.Bool().Else(0).Help("Accepted for compatibility; has no effect.")}},
		method.Method{At: "DELETE /nodes/{node}/network", Text: "Discard the pending changes to the node's network configuration, and a change that was rolled back.", OnNode: true, Needs: modify, Do: method.Silent(d.revert)},
		method.Method{At: "GET /nodes/{node}/network/{iface}", Text: "Show the configuration of a network interface.", OnNode: true, Needs: method.On("/nodes/{node}", "Sys.Audit"), Do: d.one},
		method.Method{At: "PUT /nodes/{node}/network/{iface}", Text: "Change the configuration of a network interface. An IP address that is omitted from the request is removed.", OnNode: true, Needs: modify, Do: method.Silent(d.update),
			Keys: change.With(schema.Keys{"delete": schema.KeysToDelete()})},
		method.Method{At: "DELETE /nodes/{node}/network/{iface}", Text: "Delete a network interface from the node's configuration.", OnNode: true, Needs: modify, Do: method.Silent(d.remove)},
	)...)
}

// settings are the parameters that an interface is made of.
func settings() schema.Keys {
	iface := func(text string) *schema.Property { return schema.Named("pve-iface").Help(text) }
	list := func(text string) *schema.Property { return schema.Named("pve-iface-list").Help(text) }
	return schema.Keys{
		"autostart":  schema.Bool().Help("Bring the interface up at boot."),
		"cidr":       schema.Named("CIDRv4").Help("IPv4 address with prefix length (CIDR notation), such as 192.0.2.10/24."),
		"dhcp":       schema.Bool().Help("Get the IPv4 address and the gateway by DHCP."),
		"address":    schema.Named("ipv4").Needs("netmask").Help("IPv4 address."),
		"netmask":    schema.Named("ipv4mask").Needs("address").Help("IPv4 netmask, such as 255.255.255.0."),
		"gateway":    schema.Named("ipv4").Help("IPv4 address of the default gateway."),
		"cidr6":      schema.Named("CIDRv6").Help("IPv6 address with prefix length (CIDR notation), such as 2001:db8::10/64."),
		"address6":   schema.Named("ipv6").Needs("netmask6").Help("IPv6 address."),
		"netmask6":   schema.Integer().Min(0).Max(128).Needs("address6").Help("IPv6 prefix length, in bits."),
		"gateway6":   schema.Named("ipv6").Help("IPv6 address of the default gateway."),
		"mtu":        schema.Integer().Min(1280).Max(65520).Help("Maximum transmission unit (MTU), in bytes."),
		"vrf":        schema.Matching(`[a-zA-Z0-9_][a-zA-Z0-9_.-]*`).Short(1).Long(15).Help("VRF (routing table) that the interface belongs to. That of an SDN zone is named vrf_ZONE."),
		"ip-forward": schema.Bool().Help("Route the IPv4 packets that arrive on the interface."),
		"comments":   schema.Text().Help("Comment for the interface."), "comments6": schema.Text().Help("Comment for the IPv6 configuration."),
		"bridge_ports":          list("The interfaces that are ports of the bridge."),
		"bridge_vlan_aware":     schema.Bool().Help("Make the bridge VLAN aware (enable VLAN filtering)."),
		"bridge_vids":           schema.Named("pve-vlan-id-or-range-list").Help("The VLAN IDs or ranges that a VLAN-aware bridge allows."),
		"slaves":                list("The member interfaces of the bond."),
		"bond_mode":             schema.Choice("balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb", "balance-slb", "lacp-balance-slb", "lacp-balance-tcp").Help("The bonding mode, which determines load balancing and failover."),
		"bond-primary":          iface("The preferred member interface of a bond in active-backup mode."),
		"bond_xmit_hash_policy": schema.Choice("layer2", "layer2+3", "layer3+4").Help("The hash policy that selects the member interface for each packet, in the modes balance-xor and 802.3ad."),
		"vlan-raw-device":       iface("The parent interface of the VLAN."),
		"vlan-id":               schema.Integer().Min(1).Max(4094).Help("The VLAN ID (tag)."),
		"ovs_ports":             list("The interfaces that are ports of the Open vSwitch bridge."),
		"ovs_bonds":             list("The member interfaces of the Open vSwitch bond."),
		"ovs_bridge":            iface("The Open vSwitch bridge that the interface belongs to."),
		"ovs_tag":               schema.Integer().Min(1).Max(4094).Help("VLAN tag of the Open vSwitch port."),
		"ovs_options":           schema.Text().Long(1024).Help("Additional Open vSwitch options for the interface."),
	}
}

// current and staged are the paths of the node's confirmed interfaces file and of its staged changes.
func (d domain) current() string { return d.Host.LocalFile() }
func (d domain) staged() string  { return d.current() + ".new" }

// text returns the network as it is going to be.
func (d domain) text() (text string, isStaged bool, err error) {
	content, err := os.ReadFile(d.staged())
	if !errors.Is(err, fs.ErrNotExist) && !d.isObsolete(string(content)) {
		return string(content), true, err
	}
	text, err = d.Host.Current()
	return text, false, err
}

func (d domain) links() ([]hostnet.Link, error) {
	if d.Links == nil {
		return hostnet.ListLinks()
	}
	return d.Links()
}

// parse joins a text, the files that it sources and the kernel's interfaces.
func (d domain) parse(text string) (*interfaces.File, error) {
	all, err := d.links()
	return d.Host.Parse(text, all), err
}

func (d domain) read() (*interfaces.File, error) {
	text, _, err := d.text()
	if err != nil {
		return nil, err
	}
	return d.parse(text)
}

// list shows the interfaces. Bridges are for those who may use them.
func (d domain) list(ctx context.Context, c *method.Call) (any, error) {
	f, err := d.read()
	if err != nil {
		return nil, err
	}
	wanted, given := kinds[c.Values["type"]], c.Values["type"]
	if wanted == nil && given != "" && given != "include_sdn" {
		wanted = []string{given}
	}
	all := []method.Record{}
	for _, name := range slices.Sorted(maps.Keys(f.Interfaces)) {
		i := f.Interfaces[name]
		bridge := i.Type == interfaces.Bridge || i.Type == interfaces.OVSBridge
		if name == "lo" || wanted != nil && !slices.Contains(wanted, i.Type) || bridge && !c.Can("/sdn/zones/localnetwork/"+name, "SDN.Audit", "SDN.Use") {
			continue
		}
		r := d.record(name, i)
		r["iface"] = name
		all = append(all, r)
	}
	if d.VNets != nil && slices.Contains([]string{"any_bridge", "vnet", "include_sdn"}, given) {
		vnets, err := d.VNets(c)
		if err != nil {
			return nil, err
		}
		all = append(all, vnets...)
	}
	changes, err := d.changes(ctx)
	return method.Staged{Data: all, Changes: changes}, err
}

// changes returns the diff from the applied network file to the pending one. The header of a hunk names the interface in which it begins.
func (d domain) changes(ctx context.Context) (string, error) {
	if _, isStaged, err := d.text(); err != nil || !isStaged {
		return "", err
	}
	text, err := d.Host.Current()
	if err != nil {
		return "", err
	}
	out, err := d.Run.Run(ctx, host.Command{Argv: []string{"diff", "-b", "-N", "-u", "-F", "^iface", "--label", d.current(), "-", d.staged()}, Stdin: []byte(text)})
	if len(out) > 0 {
		err = nil // the program calls a difference one
	}
	return interfaces.HideSecrets(string(out), secret.Mask), err
}

func (d domain) one(_ context.Context, c *method.Call) (any, error) {
	f, err := d.read()
	if err != nil {
		return nil, err
	}
	i := f.Interfaces[c.Values["iface"]]
	if i == nil {
		return nil, absent
	}
	return d.record(c.Values["iface"], i), nil
}

var absent = method.BadParameter(map[string]string{"iface": "interface does not exist"})

// record is an interface as the API shows it.
func (d domain) record(name string, i *interfaces.Interface) method.Record {
	r := method.Record{"type": i.Type}
	for key, value := range i.Set {
		r[key] = value
	}
	for key, is := range map[string]bool{"autostart": i.Autostart, "exists": i.Exists, "active": i.Active, "bridge_vlan_aware": i.Set["bridge_vlan_aware"] != ""} {
		if is {
			r[key] = 1
		}
	}
	if value, isSet := i.Set["ip-forward"]; isSet {
		if r["ip-forward"] = 0; schema.IsTrue(value, false) {
			r["ip-forward"] = 1
		}
	}
	if i.Priority > 0 {
		r["priority"] = i.Priority
	}
	r["families"] = slices.DeleteFunc(slices.Clone(i.Families), func(f string) bool { return f == interfaces.Any })
	for key, lines := range map[string][]string{"options": i.Options, "options6": i.Options6} {
		var shown []string
		for _, line := range lines {
			shown = append(shown, interfaces.HideSecrets(line, secret.Mask))
		}
		if len(shown) > 0 {
			r[key] = shown
		}
	}
	if i.Set["method"] == "dhcp" {
		r["dhcp"] = 1
		d.addLease(r, name)
	}
	return r
}

// addLease adds the address and the gateway that an interface has from DHCP, if it has any.
func (d domain) addLease(r method.Record, name string) {
	all, _ := d.links() // the caller has just listed them
	for _, l := range all {
		for _, a := range slices.Backward(l.Addresses) {
			if l.Name == name && a.Addr().Is4() && a.String() != r["cidr"] {
				r["lease"] = a.String()
			}
		}
	}
	if gateway, link := hostnet.DefaultGateway(4); link == name && r["lease"] != nil {
		r["lease-gateway"] = gateway.String()
	}
}

func (d domain) revert(ctx context.Context, _ *method.Call) error {
	return d.withStaged(ctx, func() error {
		if err := d.Host.DiscardRolledBack(ctx); err != nil {
			return err
		}
		return d.unstage()
	})
}

// refusal says which parameter of a change is at fault.
func refusal(err error) error {
	if wrong, ok := errors.AsType[*interfaces.Error](err); ok {
		return &method.Refusal{Status: http.StatusBadRequest, Text: wrong.Error(), Errors: map[string]string{wrong.Key: wrong.Interface + ": " + wrong.Message}}
	}
	return err
}
