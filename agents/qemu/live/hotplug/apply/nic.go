package apply

import (
	"context"

	"etcpve/agents/network/bridgeport"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout"
)

func (m Machine) nicOf(ctx context.Context, key string) (cmdline.NIC, cmdline.Config, error) {
	g, facts, err := m.With(ctx, key)
	if err != nil {
		return cmdline.NIC{}, nil, err
	}
	g.Restricted = m.Restricted
	n, err := cmdline.NICOf(g, facts, key)
	return n, g.Config, err
}

func (m Machine) plugNIC(ctx context.Context, c hotplug.Action) (bool, error) {
	n, config, err := m.nicOf(ctx, c.Key)
	if err != nil {
		return false, err
	}
	netdev := n.Netdev.Arguments()
	netdev["type"] = netdev["driver"]
	delete(netdev, "driver")
	devices, err := m.devices(ctx)
	if err != nil {
		return false, err
	}
	undo := undoer{Machine: m}
	undo.onFailure(func(ctx context.Context) error { return m.removeNetdev(ctx, c.Key) })
	if devices[c.Key] { // an agent before this one came no further
		undo.unplugOnFailure(c.Key)
	} else {
		undo.also(func() error { return m.try(ctx, "netdev_del", byID("%s", c.Key)) })
		undo.also(func() error { return m.QMP(ctx, "netdev_add", netdev, nil) })
	}
	// The node's side comes first: only the guest can give a PCI device back, and it may never do so.
	if n.Tap != nil {
		undo.also(func() error { return m.Ports.Plug(ctx, *n.Tap) })
	}
	if !devices[c.Key] {
		undo.plug(ctx, n.Device.Arguments())
	}
	undo.also(func() error { return m.Link(ctx, config, c.Key, false) })
	return undo.err == nil, undo.back(ctx)
}

// removeNetdev removes the node's side of a NIC.
func (m Machine) removeNetdev(ctx context.Context, key string) error {
	if err := m.try(ctx, "netdev_del", byID("%s", key)); err != nil {
		return err
	}
	return m.Ports.Unplug(ctx, bridgeport.Name(layout.QEMU, m.VMID, key))
}

func (m Machine) unplugNIC(ctx context.Context, c hotplug.Action) (bool, error) {
	if gone, err := m.unplug(ctx, c.Key); err != nil || !gone {
		return false, err
	}
	return true, m.removeNetdev(ctx, c.Key)
}

func (m Machine) changeLink(ctx context.Context, c hotplug.Action) (bool, error) {
	g, _, err := m.With(ctx, c.Key)
	if err != nil {
		return false, err
	}
	return true, m.Link(ctx, g.Config, c.Key, true)
}

// Link pulls the cable out of a NIC or puts it back; a NIC that was just made
// has it in, which always says not to rely on.
func (m Machine) Link(ctx context.Context, config cmdline.Config, key string, always bool) error {
	o, err := cmdline.NICOptions(config, key)
	if err != nil {
		return err
	}
	down := o.Bool("link_down", false)
	if !down && !always {
		return nil
	}
	return m.QMP(ctx, "set_link", map[string]any{"name": key, "up": !down}, nil)
}

// changePort moves the node's side of a NIC.
func (m Machine) changePort(ctx context.Context, c hotplug.Action) (bool, error) {
	n, config, err := m.nicOf(ctx, c.Key)
	if err != nil || n.Tap == nil {
		return err == nil, err
	}
	undo := undoer{Machine: m}
	undo.onFailure(func(ctx context.Context) error { return m.restorePort(ctx, c.Key) })
	undo.also(func() error { return m.Ports.Plug(ctx, *n.Tap) })
	undo.also(func() error { return m.Link(ctx, config, c.Key, true) })
	return undo.err == nil, undo.back(ctx)
}

// restorePort connects the node's side of a NIC as it is in effect.
func (m Machine) restorePort(ctx context.Context, key string) error {
	g, facts, err := m.With(ctx, "")
	if err != nil {
		return err
	}
	n, err := cmdline.NICOf(g, facts, key)
	if err != nil || n.Tap == nil {
		return err
	}
	return m.Ports.Plug(ctx, *n.Tap)
}
