package bridgeport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"etcpve/agents/kit/host"
)

// An ovsBridge is a bridge of Open vSwitch.
type ovsBridge struct {
	Bridges
	link netlink.Link // that the switch shows of it
}

func (o ovsBridge) mtu() int { return o.link.Attrs().MTU }

// direct is false for a NIC with a rate, too: Open vSwitch takes what shapes its
// ports away whenever one of their links changes.
func (o ovsBridge) direct(p Port) bool { return !p.Firewall && p.Rate == 0 }

func (o ovsBridge) plug(ctx context.Context, n names, p Port) error {
	link, err := must(n.port)
	if err != nil {
		return err
	}
	if err := leaveKernel(link); err != nil {
		return err
	}
	if err := set(link, o.mtu(), nil); err != nil {
		return err
	}
	return o.add(ctx, n, n.port, p)
}

func (o ovsBridge) join(ctx context.Context, n names, p Port) (string, error) {
	if err := remove(n.fwln); err != nil {
		return "", err
	}
	return n.ovs, o.add(ctx, n, n.ovs, p, "type=internal")
}

// leaveKernel takes a link out of the bridge of the kernel that it is a port of.
func leaveKernel(link netlink.Link) error {
	a := link.Attrs()
	if a.MasterIndex == 0 {
		return nil
	}
	master, err := netlink.LinkByIndex(a.MasterIndex)
	if err == nil && master.Type() == "bridge" { // else the switch itself
		err = netlink.LinkSetNoMaster(link)
	}
	if err != nil {
		return fmt.Errorf("link %s: remove it from its bridge: %w", a.Name, err)
	}
	return nil
}

// add makes a link the only port that the NIC has on any bridge of the switch. The
// old one goes first: if it were changed instead, the switch would go on listening
// to a tap of the same name that is gone.
func (o ovsBridge) add(ctx context.Context, n names, port string, p Port, settings ...string) error {
	if err := o.leaveSwitch(ctx, n); err != nil {
		return err
	}
	args := []string{"add-port", p.Bridge, port}
	if p.Tag != 0 {
		args = append(args, "tag="+strconv.Itoa(p.Tag))
	}
	if p.Trunks != "" {
		args = append(args, "trunks="+strings.ReplaceAll(p.Trunks, ";", ","))
	}
	if p.Tag != 0 && p.Trunks != "" {
		args = append(args, "vlan_mode=native-untagged")
	}
	args = append(args, "--", "set", "Interface", port, "mtu_request="+strconv.Itoa(o.mtu()))
	if _, err := o.vsctl(ctx, append(args, settings...)...); err != nil {
		return err
	}
	// It succeeds with ports that the switch could not open, too.
	failed, err := o.vsctl(ctx, "get", "Interface", port, "error")
	if err == nil && failed != "[]" {
		err = fmt.Errorf("bridge '%s': add port %s: %s", p.Bridge, port, strings.Trim(failed, `"`))
	}
	return err
}

// leaveSwitch removes the ports that a NIC has on bridges of Open vSwitch, whose
// database keeps them when their links are gone.
func (b Bridges) leaveSwitch(ctx context.Context, n names) error {
	if !b.switches(ctx) {
		return nil
	}
	// To ask needs the database only, to change waits for the switch as well.
	there, err := b.vsctl(ctx, "--if-exists", "get", "Port", n.port, "name", "--", "--if-exists", "get", "Port", n.ovs, "name")
	if err != nil || there == "" {
		return err
	}
	_, err = b.vsctl(ctx, "--if-exists", "del-port", n.port, "--", "--if-exists", "del-port", n.ovs)
	return err
}

// switched fails unless a link is a bridge of Open vSwitch.
func (b Bridges) switched(ctx context.Context, link string) error {
	if !b.switches(ctx) {
		return fmt.Errorf("'%s' is not a Linux bridge, and Open vSwitch is not responding", link)
	}
	_, err := b.vsctl(ctx, "br-exists", link)
	if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Code == 2 {
		return fmt.Errorf("'%s' is neither a Linux bridge nor an Open vSwitch bridge", link)
	}
	return err
}

// switches reports whether Open vSwitch runs on the node. Most nodes have none,
// and a socket may be left of one that was killed.
func (b Bridges) switches(ctx context.Context) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", b.OVS)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

// vsctl runs a command of Open vSwitch and returns what it says.
func (b Bridges) vsctl(ctx context.Context, args ...string) (string, error) {
	// Without a limit it waits for a switch that is down until that is back.
	out, err := b.Runner.Run(ctx, host.Command{Argv: append([]string{"ovs-vsctl", "--db=unix:" + b.OVS, "--timeout=20"}, args...)})
	return strings.TrimSpace(string(out)), err
}
