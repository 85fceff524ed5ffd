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
	return eachPort(vmid, d, func(p bridgeport.Port) error { _, err := ports.Admit(ctx, p); return err })
}

// eachPort checks the port of each NIC of a VM, and returns the first error with its key.
func eachPort(vmid uint32, d Desired, check func(bridgeport.Port) error) error {
	for _, key := range d.Config.Indexed("net") {
		options, err := cmdline.NICOptions(d.Config, key)
		if err != nil {
			return err
		}
		if err := check(bridgeport.Of(layout.QEMU, vmid, key, options)); err != nil {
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
