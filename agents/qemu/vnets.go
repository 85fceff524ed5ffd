package qemu

import (
	"context"

	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/sdn/guestport"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout"
)

// admitNICs checks a VM's NICs against their VNets, and waits for bridges that are still being created.
func (a *Agent) admitNICs(ctx context.Context, vmid uint32, d Desired) error {
	ports := guestport.New(a.Tree, a.Node)
	for _, key := range d.Config.Indexed("net") {
		options, err := cmdline.NICOptions(d.Config, key)
		if err != nil {
			return err
		}
		if _, err := ports.Admit(ctx, bridgeport.Of(layout.QEMU, vmid, key, options)); err != nil {
			return &cmdline.KeyError{Key: key, Err: err}
		}
	}
	return nil
}

// reconnect puts a NIC back into its bridge, unless the VM has stopped meanwhile.
func (a *Agent) reconnect(ctx context.Context, _ uint32, action Action) error {
	if !action.Port.IsDetached() {
		return nil
	}
	return a.Ports.Plug(ctx, action.Port)
}
