package qemu

import (
	"context"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/sample"
	"etcpve/agents/qemu/live/meter"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// metered is an agent as the meter of its VMs sees it.
type metered struct{ *Agent }

var _ meter.VMs = metered{}

func (a *Agent) meter() *meter.Meter {
	return &meter.Meter{VMs: metered{a}, Tree: a.Tree, Dir: a.confDir(), Node: a.Node, Log: a.Log,
		Rota: sample.Rota{Tree: a.Tree, Node: a.Node, Kind: layout.QEMU, Started: a.records().VMIDs}}
}

func (m metered) Parse(vmid uint32, content string) cmdline.Config {
	_, c, _, _ := readConfig(view.Of(m.Tree), vmid, content)
	return c
}

func (m metered) Running(vmid uint32) (host.Process, cmdline.Config, bool) {
	r, _, _ := m.records().Load(vmid) // the agent reports a record that cannot be read
	return r.Process, r.Config, r.Process.PID != 0 && host.Proc.Alive(r.Process)
}

func (m metered) Ask(ctx context.Context, vmid uint32, command string, args, result any) error {
	return m.command(ctx, vmid, command, args, result)
}
