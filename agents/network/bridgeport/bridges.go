package bridgeport

import (
	"context"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"etcpve/agents/kit/host"
)

// A Runner runs a command of the machine.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// Bridges are those of a node. The kernel is asked for its own; Open vSwitch has
// commands.
type Bridges struct {
	Runner Runner // default: this machine
	OVS    string // the socket of Open vSwitch's database; default /run/openvswitch/db.sock
}

// New is for this machine.
func New() Bridges {
	return Bridges{Runner: host.System{}, OVS: "/run/openvswitch/db.sock"}
}

// MTU looks a bridge up. Every kind shows a link of its name, and whether a link
// is a bridge at all is seen when a port is plugged.
func (b Bridges) MTU(bridge string) (mtu int, ok bool) {
	l, err := find(bridge)
	if l == nil || err != nil {
		return 0, false
	}
	return l.Attrs().MTU, true
}

// A bridge is one that the operator made and a port is to be connected with.
// Its plug and join also end what connected the port with one of another kind.
type bridge interface {
	mtu() int
	// direct reports whether the NIC's own link can be the port.
	direct(p Port) bool
	// plug makes the NIC's own link the port.
	plug(ctx context.Context, n names, p Port) error
	// join makes a port in the link's place and returns its end for the NIC's own bridge.
	join(ctx context.Context, n names, p Port) (link string, err error)
}

// find returns the bridge that a port names.
func (b Bridges) find(ctx context.Context, p Port) (bridge, error) {
	link, err := find(p.Bridge)
	if err != nil {
		return nil, err
	}
	if link == nil {
		return nil, fmt.Errorf("bridge '%s' does not exist", p.Bridge)
	}
	if own, ok := link.(*netlink.Bridge); ok {
		own, err = target(own, p)
		return kernelBridge{b, own}, err
	}
	return ovsBridge{b, link}, b.switched(ctx, p.Bridge)
}

// Plug makes a NIC's link a port of its bridge, through a bridge of its own if it
// wants the firewall, with its VLANs, MTU and rate. It may have been connected
// another way.
func (b Bridges) Plug(ctx context.Context, p Port) error {
	n := namesOf(p.Name)
	to, err := b.find(ctx, p)
	if err != nil {
		return err
	}
	if to.direct(p) {
		err = errors.Join(remove(n.fwln), remove(n.fwbr)) // fwpr goes with fwln
		if err == nil {
			err = to.plug(ctx, n, p)
		}
	} else {
		err = b.between(ctx, to, n, p)
	}
	if err != nil {
		return err
	}
	return limit(n, p.Rate)
}

// Unplug removes the links that Plug made for a port. The port's own link belongs
// to what runs the guest.
func (b Bridges) Unplug(ctx context.Context, port string) error {
	n := namesOf(port)
	return errors.Join(remove(n.fwln), remove(n.fwbr), remove(n.ifb), b.leaveSwitch(ctx, n))
}

// between puts a bridge between the NIC's link and its bridge.
func (b Bridges) between(ctx context.Context, to bridge, n names, p Port) error {
	own, err := ensure(&netlink.Bridge{LinkAttrs: named(n.fwbr)})
	if err != nil {
		return err
	}
	// It would answer for the node's addresses, and the guest's packets for those would bypass its firewall.
	if err := netlink.LinkSetARPOff(own); err != nil {
		return fmt.Errorf("link %s: turn ARP off: %w", n.fwbr, err)
	}
	if err := set(own, to.mtu(), nil); err != nil {
		return err
	}
	link, err := to.join(ctx, n, p)
	if err != nil {
		return err
	}
	for _, name := range []string{link, n.port} {
		if err := plugInto(own, name, to.mtu()); err != nil {
			return err
		}
	}
	return nil
}
