package qemu

import (
	"context"
	"slices"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/cardfilter"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// restrictedNICs returns the keys of a VM's NICs that have no bridge, and that its firewall's outgoing policy blocks.
func restrictedNICs(v *view.View, vmid uint32, c cmdline.Config) ([]string, error) {
	var cards []guest.Net
	for _, key := range c.Indexed("net") {
		if n, err := guest.ParseNet(layout.QEMU, key, c[key]); err == nil { // the command line says what is wrong with it
			cards = append(cards, n)
		}
	}
	return cardfilter.Restricted(v, vmid, cards)
}

// planBlocks compares the NICs of a running VM with its firewall's outgoing policy. A blocked NIC that
// is to be removed, or to get a bridge, stays blocked until the guest has released it.
func planBlocks(d Desired, r record.Record) (actions []Action, pending []reconcile.Pending) {
	add := func(verb power.Verb, key, reason string) {
		actions = append(actions, Action{Transition: power.Transition{Verb: verb, Reason: reason}, Desired: d, Port: bridgeport.Port{Key: key}})
	}
	for _, key := range r.Config.Indexed("net") {
		block, isWanted := r.Blocked[key], slices.Contains(d.restricted, key)
		switch {
		case isWanted && block == record.Open:
			add(BlockNIC, key, "the firewall blocks outgoing traffic, and "+key+" has no bridge")
		case isWanted || r.Config[key] != d.Config[key]:
		case block == record.LinkDown:
			add(UnblockNIC, key, "the firewall no longer blocks "+key)
		case block == record.Restricted:
			pending = append(pending, reconcile.Pending{Key: key, Reason: "needs restart, the firewall's former outgoing policy still blocks it"})
		}
	}
	return actions, pending
}

// blockAfter returns how a NIC is blocked once a change of it is done.
func blockAfter(action Action, before record.Block) record.Block {
	switch c := action.Change; {
	case c.Do == hotplug.PlugNIC && slices.Contains(action.Desired.restricted, c.Key):
		return record.Restricted
	case c.Do == hotplug.PlugNIC, c.Do == hotplug.UnplugNIC:
		return record.Open
	case c.Do == hotplug.Link && before == record.LinkDown: // the next round takes the link down again
		return record.Open
	}
	return before
}

func (a *Agent) blockNIC(ctx context.Context, vmid uint32, action Action) error {
	key := action.Port.Key
	if err := a.command(ctx, vmid, "set_link", map[string]any{"name": key, "up": false}, nil); err != nil {
		return &cmdline.KeyError{Key: key, Err: err}
	}
	return a.records().Update(vmid, func(r *record.Record) { r.SetBlock(key, record.LinkDown) })
}

func (a *Agent) unblockNIC(ctx context.Context, vmid uint32, action Action) error {
	key, config := action.Port.Key, action.Desired.Config
	if err := a.machine(vmid, config).Link(ctx, config, key, true); err != nil {
		return &cmdline.KeyError{Key: key, Err: err}
	}
	return a.records().Update(vmid, func(r *record.Record) { r.SetBlock(key, record.Open) })
}
