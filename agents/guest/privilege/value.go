package privilege

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/cardfilter"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/sdn/staged"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// options reads the known parts of a property string. It fails for an unknown value.
func (j Authorizer) options(key, value string) (schema.Values, error) {
	return guest.Keys(j.Kind)[key].Format.Keys.Parse(guest.KnownValue(j.Kind, key, value))
}

// resources authorizes what a setting makes the guest use: devices of the node, mappings,
// networks and tags. The caller of an edit must be allowed the old value as well, as in Proxmox VE.
// A restore or a rollback needs privileges only for resources that the guest does not have yet.
func (a authorization) resources(key string, before, after *guest.Section) error {
	origin := a.originOf(key)
	if key == "tags" && origin != FromGuest {
		return a.tags(before.Get(key), after.Get(key))
	}
	if key == guest.AfterKey && origin != FromGuest {
		return a.after(before.After(), after.After())
	}
	if key == guest.ReadyKey && origin != FromGuest {
		return a.ready(before.Get(key), after.Get(key))
	}
	var needs []method.Need
	sections := []*guest.Section{after}
	switch {
	case key == "cpu" && model(before.Get(key)) == model(after.Get(key)):
		return nil
	case key != "cpu" && a.Origin == FromCaller:
		sections = []*guest.Section{before, after}
	}
	for _, s := range sections {
		// Only a new card without a bridge needs a privilege, so that whoever has one can change and remove it.
		if value, set := s.Lookup(key); set && !(a.isUserMode(key, value) && a.isUserMode(key, before.Get(key))) {
			more, err := a.needsOf(key, value)
			if err != nil {
				return err
			}
			needs = append(needs, more...)
		}
	}
	for _, need := range needs {
		if err := a.May(need); err != nil && (origin == FromCaller || !a.usesAlready(before, need)) {
			return err
		}
	}
	return nil
}

// after needs the right to see each guest that is added, because the status tells whether that one is ready.
func (j Authorizer) after(before, after []uint32) error {
	for _, vmid := range after {
		if slices.Contains(before, vmid) {
			continue
		}
		if err := j.use(fmt.Sprintf("/vms/%d", vmid), "VM.Audit"); err != nil {
			return err
		}
	}
	return nil
}

// ready leaves addresses to root, because the node connects to them.
func (j Authorizer) ready(before, after string) error {
	address := guest.ParseReady(j.Kind, after).Address
	if !address.IsValid() || address == guest.ParseReady(j.Kind, before).Address {
		return nil
	}
	instead := map[layout.Kind]string{layout.QEMU: "agent", layout.LXC: "tcp=PORT"}[j.Kind]
	return method.Forbid(refuseAllButRoot("only root can name an address in 'ready'; use '%s' instead", instead))
}

// usesAlready reports whether a setting of a section needs a privilege too.
func (j Authorizer) usesAlready(s *guest.Section, need method.Need) bool {
	return slices.ContainsFunc(s.Keys(), func(key string) bool {
		needs, _ := j.needsOf(key, s.Get(key)) // a setting that is for root alone needs none
		return slices.ContainsFunc(needs, func(n method.Need) bool { return n.Path == need.Path && reflect.DeepEqual(n.Or, need.Or) })
	})
}

// needsOf returns the privileges on the resources that a value names, or an error if only root
// may set it.
func (j Authorizer) needsOf(key, value string) ([]method.Need, error) {
	series, _, numbered := guest.Series(key)
	if !numbered {
		series = key
	}
	needs := map[string]func(key, value string) ([]method.Need, error){
		"cpu": j.cpu, "hostpci": j.pci, "net": j.network, "rng": j.random, "serial": j.serial, "usb": j.usb, "virtiofs": j.directory,
	}[series]
	if needs == nil {
		return nil, nil
	}
	return needs(key, value)
}

func mapping(path string) ([]method.Need, error) {
	return method.On("/mapping/"+path, "Mapping.Use"), nil
}

func (j Authorizer) serial(key, value string) ([]method.Need, error) {
	if value != "socket" {
		return nil, fmt.Errorf("only root can set '%s' config for real devices", key)
	}
	return nil, nil
}

func (j Authorizer) usb(key, value string) ([]method.Need, error) {
	o, err := j.options(key, value)
	switch {
	case err != nil:
		return nil, err
	case o["host"] != "" && !strings.EqualFold(o["host"], "spice"):
		return nil, fmt.Errorf("only root can set '%s' config for real devices", key)
	case o["host"] == "" && o["mapping"] == "":
		return nil, errors.New("either 'host' or 'mapping' must be set")
	case o["mapping"] != "":
		return mapping("usb/" + o["mapping"])
	}
	return nil, nil
}

func (j Authorizer) pci(key, value string) ([]method.Need, error) {
	o, err := j.options(key, value)
	switch {
	case err != nil:
		return nil, err
	case o["host"] != "":
		return nil, fmt.Errorf("only root can set '%s' config for non-mapped devices", key)
	case o["mapping"] == "":
		return nil, errors.New("either 'host' or 'mapping' must be set")
	case o["romfile"] != "":
		return nil, method.BadParameter(map[string]string{key: "only root@pam can set 'romfile' option"})
	}
	return mapping("pci/" + o["mapping"])
}

func (j Authorizer) random(key, value string) ([]method.Need, error) {
	o, err := j.options(key, value)
	if err != nil || o["source"] != "/dev/hwrng" {
		return nil, err
	}
	return mapping("hwrng")
}

func (j Authorizer) directory(key, value string) ([]method.Need, error) {
	o, err := j.options(key, value)
	if err != nil {
		return nil, err
	}
	return mapping("dir/" + o["dirid"])
}

// model is the type of CPU that a value asks for.
func model(value string) string {
	o, err := Authorizer{Kind: layout.QEMU}.options("cpu", value)
	if err != nil {
		return value
	}
	return o["cputype"]
}

// custom begins the names of CPU models that administrators have made.
const custom = "custom-"

func (j Authorizer) cpu(_, value string) ([]method.Need, error) {
	name, ok := strings.CutPrefix(model(value), custom)
	if !ok {
		return nil, nil
	}
	return mapping("cpu/" + name)
}

// isUserMode reports whether a setting is a VM's card without a bridge.
func (j Authorizer) isUserMode(key, value string) bool {
	n, err := guest.ParseNet(j.Kind, key, value)
	return err == nil && cardfilter.IsUserMode(n)
}

// network needs a bridge, or the VLANs of it that a NIC is in. A VM's card without a bridge reaches
// all networks of the node, and so needs their zone.
func (j Authorizer) network(key, value string) (needs []method.Need, err error) {
	n, err := guest.ParseNet(j.Kind, key, value)
	if err != nil {
		return nil, err
	}
	if n.Bridge == "" && !cardfilter.IsUserMode(n) {
		return nil, nil
	}
	zones, err := zonesOf(j.Tree, n.Bridge)
	if err != nil {
		return nil, err
	}
	tags := vlanTags(n.Options["trunks"] + ";" + n.Options["tag"])
	if len(tags) == 0 || n.Bridge == "" {
		return []method.Need{useIn(zones, n.Bridge)}, nil
	}
	for _, tag := range tags {
		needs = append(needs, useIn(zones, n.Bridge+"/"+strconv.Itoa(tag)))
	}
	return needs, nil
}

// vlanTags returns each tag in a valid list of tags and ranges once, sorted.
func vlanTags(list string) []int {
	const highest = 4095
	tags := map[int]bool{}
	for _, part := range schema.SplitList(list) {
		from, to, _ := strings.Cut(part, "-")
		first, _ := strconv.Atoi(from)
		last, _ := strconv.Atoi(to) // 0 for a single tag
		tags[first] = true
		for tag := first; tag <= min(last, highest); tag++ {
			tags[tag] = true
		}
	}
	return slices.Sorted(maps.Keys(tags))
}

func isInterface(name string) bool {
	_, err := net.InterfaceByName(name)
	return err == nil
}

// UseOfBridge returns the privilege to connect a guest to a VNet or bridge.
func UseOfBridge(tree pvefs.Tree, bridge string) (method.Need, error) {
	zones, err := zonesOf(tree, bridge)
	return useIn(zones, bridge), err
}

// useIn returns the privilege to use BRIDGE or BRIDGE/TAG in one of some zones, or with "" a whole zone.
func useIn(zones []string, network string) (need method.Need) {
	for _, zone := range zones {
		need.Or = append(need.Or, method.On(strings.TrimSuffix(sdn.VNetPath(zone, network), "/"), "SDN.Use")...)
	}
	return need
}

// zonesOf returns the zones below which access control lists name a VNet or bridge.
// A VNet that is only saved counts unless an interface has its name. The nodes' own bridges are in
// the zone localnetwork, for which localnet is another name unless a real zone has it.
func zonesOf(tree pvefs.Tree, bridge string) ([]string, error) {
	v := view.Of(tree)
	running, e1 := staged.Applied(v)
	saved, e2 := staged.SavedVNets(v)
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	zones := []string{"localnet", "localnetwork"}
	if _, isReal := running.Zone("localnet"); isReal {
		zones = zones[1:]
	}
	for _, c := range []*sdn.Config{running, saved} {
		if vnet, ok := c.VNet(bridge); ok && (c == running || !isInterface(bridge)) {
			if z, _ := c.Zone(vnet.Zone); z.Type != "bridge" {
				zones = nil
			}
			zones = append(zones, vnet.Zone)
			break
		}
	}
	return zones, nil
}
