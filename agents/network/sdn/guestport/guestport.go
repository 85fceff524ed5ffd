// Package guestport connects guests' NICs to bridges under the rules of SDN: a VNet exists only on
// the nodes of its zone, takes VLAN tags only if it is VLAN-aware, and can restrict its ports.
package guestport

import (
	"context"
	"fmt"
	"strings"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/sdn/status"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/sdn/staged"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A start waits this long for the SDN agent to create a VNet, as it has to after a boot or an apply.
const bridgeTimeout, bridgePoll = 30 * time.Second, 100 * time.Millisecond

// Ports are the bridges and VNets of a node.
type Ports struct {
	bridgeport.Bridges
	tree pvefs.Tree
	node string
}

// New returns those of the local node.
func New(tree pvefs.Tree, node string) Ports { return Ports{bridgeport.New(), tree, node} }

// Plug admits a port and connects it.
func (ports Ports) Plug(ctx context.Context, p bridgeport.Port) error {
	p, err := ports.Admit(ctx, p)
	if err != nil {
		return err
	}
	return ports.Bridges.Plug(ctx, p)
}

// Admit returns a port with the flags that its VNet asks for, or why the VNet cannot take it. A port
// of any other bridge is returned as it is.
func (ports Ports) Admit(ctx context.Context, p bridgeport.Port) (bridgeport.Port, error) {
	return ports.admit(p, func(vnet string) error { return ports.awaitBridge(ctx, vnet) })
}

// Check says why the SDN's files keep a port off its VNet. It does not look for the VNet's bridge.
func (ports Ports) Check(p bridgeport.Port) error {
	_, err := ports.admit(p, func(string) error { return nil })
	return err
}

func (ports Ports) admit(p bridgeport.Port, awaitBridge func(vnet string) error) (bridgeport.Port, error) {
	if p.Bridge == "" {
		return p, nil
	}
	tree := view.Of(ports.tree)
	c, err := staged.Applied(tree)
	if err != nil {
		if strings.HasPrefix(p.Bridge, "vmbr") { // a damaged file must not stop the guests on the node's own bridges
			return p, nil
		}
		return p, err
	}
	vnet, isVNet := c.VNet(p.Bridge)
	zone, _ := c.Zone(vnet.Zone)
	isPlain := zone.Type == "bridge"
	switch {
	case !isVNet:
		return p, ports.refuseUnapplied(tree, p.Bridge)
	case isPlain && !zone.IsOn(ports.node):
		return p, nil
	case !zone.IsOn(ports.node):
		return p, fmt.Errorf("vnet %s is not allowed on this node", vnet.ID)
	case !isPlain && !vnet.VLANAware && (p.Tag != 0 || p.Trunks != ""):
		return p, fmt.Errorf("vm vlans are not allowed on vnet %s", vnet.ID)
	}
	g, found, err := tree.Locate(p.VMID)
	if p.Flags = FlagsOf(zone, vnet, p.MAC); found && g.Node != ports.node {
		p.Flags.OnlyMAC = "" // it is migrating here, and gets its frames on the other node until then
	}
	if err != nil || isPlain {
		return p, err
	}
	return p, awaitBridge(vnet.ID)
}

// FlagsOf returns the flags of the port of a NIC on a VNet.
func FlagsOf(zone sdn.Zone, vnet sdn.VNet, mac string) bridgeport.Flags {
	if !zone.DisableMACLearning {
		mac = ""
	}
	return bridgeport.Flags{Isolated: vnet.IsolatePorts, OnlyMAC: mac}
}

// refuseUnapplied explains a bridge that is missing because its VNet is only saved.
func (ports Ports) refuseUnapplied(tree *view.View, bridge string) error {
	if _, exists := ports.MTU(bridge); exists {
		return nil
	}
	if saved, err := staged.SavedVNets(tree); err == nil {
		if _, isSaved := saved.VNet(bridge); isSaved {
			return fmt.Errorf("vnet %s is not applied yet; run 'pvesh set /cluster/sdn'", bridge)
		}
	}
	return nil
}

// awaitBridge returns when the SDN agent has reported on a VNet. The bridge alone would not do,
// because it gets its MTU last.
func (ports Ports) awaitBridge(ctx context.Context, vnet string) error {
	waiting, cancel := context.WithTimeout(ctx, bridgeTimeout)
	defer cancel()
	for {
		node := status.Read(ports.tree, ports.node)
		_, exists := ports.MTU(vnet)
		state := node.VNet(vnet)
		switch {
		case exists && (state.Name != status.Pending || node.IsStopped || waiting.Err() != nil):
			return nil
		case state.Name == status.Error:
			return fmt.Errorf("vnet %s: %s", vnet, state.Reason)
		case ctx.Err() != nil:
			return ctx.Err()
		case waiting.Err() != nil:
			return fmt.Errorf("vnet %s: the SDN agent has not created its bridge within %s", vnet, bridgeTimeout)
		}
		wait.Pause(waiting, bridgePoll)
	}
}
