package interfaces

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// An Error says which setting of which interface is wrong.
type Error struct{ Interface, Key, Message string }

func (e *Error) Error() string { return fmt.Sprintf("%s: %s: %s", e.Interface, e.Key, e.Message) }

// check returns what cannot be: the tools would fail in the middle of it, with the network
// half there.
func (f *File) check() error {
	users := map[string]string{} // of ports
	networks := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(f.Interfaces)) {
		i := f.Interfaces[name]
		for _, key := range []string{"bridge_ports", "slaves", "ovs_ports", "ovs_bonds"} {
			for _, port := range List(i.Set[key]) {
				if user := users[port]; user != "" {
					return &Error{name, key, fmt.Sprintf("%s is already used on interface '%s'", port, user)}
				}
				users[port] = name
				if err := f.port(name, key, port); err != nil {
					return err
				}
			}
		}
		var err error
		switch i.Type {
		case VLAN:
			err = f.vlan(name)
		case VXLAN:
			err = i.vxlan(name, networks)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// port checks a port or slave of an interface.
func (f *File) port(name, key, port string) error {
	p := f.Interfaces[port]
	switch {
	case p == nil && key == "bridge_ports" && (children.MatchString(port) || slices.Contains(f.links, port)):
		return nil // the tools make it, or somebody else has
	case p == nil:
		return &Error{name, key, fmt.Sprintf("%s is not an interface of this node", port)}
	case key == "slaves" && p.Type != Ethernet && p.Type != Bond:
		return &Error{name, key, fmt.Sprintf("%s is of type %s, but only physical network cards can be members of a bond", port, p.Type)}
	case key == "bridge_ports" && p.Set["address"]+p.Set["address6"] != "" && p.Type != Unknown:
		return &Error{port, "address", fmt.Sprintf("an IP address on a port of the bridge %s is unreachable: assign it to %s instead", name, name)}
	}
	outer, inner := mtu(f.Interfaces[name]), mtu(p)
	switch key {
	case "bridge_ports":
		if inner < outer {
			return &Error{name, "mtu", fmt.Sprintf("%d exceeds the MTU %d of its port %s", outer, inner, port)}
		}
	case "ovs_ports":
		if outer < inner {
			return &Error{port, "mtu", fmt.Sprintf("%d exceeds the MTU %d of its bridge %s", inner, outer, name)}
		}
	case "slaves":
		if f.Interfaces[name].Set["mtu"] != "" && outer < inner && p.Set["mtu"] != "" {
			return &Error{port, "mtu", fmt.Sprintf("%d exceeds the MTU %d of its bond %s", inner, outer, name)}
		}
	}
	return nil
}

// mtu returns what holds where none is set.
func mtu(i *Interface) int {
	n, err := strconv.Atoi(cmp.Or(i.Set["mtu"], i.Set["ovs_mtu"]))
	if err != nil {
		return 1500
	}
	return n
}

func (f *File) vlan(name string) error {
	i := f.Interfaces[name]
	raw, id := i.Set["vlan-raw-device"], i.Set["vlan-id"]
	if c := children.FindStringSubmatch(name); c != nil {
		raw, id = c[1], c[3]
	}
	if n, err := strconv.Atoi(id); id != "" && (err != nil || n < 1 || n > 4094) {
		return &Error{name, "vlan-id", fmt.Sprintf("%s is not between 1 and 4094", id)}
	}
	parent := f.Interfaces[raw]
	if parent == nil {
		return &Error{name, "vlan-raw-device", fmt.Sprintf("'%s' is not an interface of this node", raw)}
	}
	if !slices.Contains([]string{Ethernet, Bond, Bridge, VLAN, Unknown}, parent.Type) {
		return &Error{name, "vlan-raw-device", fmt.Sprintf("%s is of type %s, which does not support VLANs", raw, parent.Type)}
	}
	if inner, outer := mtu(i), mtu(parent); inner > outer && i.Set["mtu"] != "" {
		return &Error{name, "mtu", fmt.Sprintf("%d exceeds the MTU %d of %s", inner, outer, raw)}
	}
	return nil
}

// vxlan checks a tunnel. Networks have whose each number is.
func (i *Interface) vxlan(name string, networks map[string]string) error {
	id := i.Set["vxlan-id"]
	if other := networks[id]; other != "" {
		return &Error{name, "vxlan-id", fmt.Sprintf("%s is already used by %s", id, other)}
	}
	networks[id] = name
	said := ""
	for _, key := range []string{"vxlan-svcnodeip", "vxlan-remoteip", "vxlan-local-tunnelip"} {
		if i.Set[key] == "" {
			continue
		}
		if said != "" {
			return &Error{name, key, fmt.Sprintf("cannot be combined with %s", said)}
		}
		said = key
	}
	if i.Set["vxlan-svcnodeip"] != "" && i.Set["vxlan-physdev"] == "" {
		return &Error{name, "vxlan-physdev", "is required with vxlan-svcnodeip"}
	}
	return nil
}
