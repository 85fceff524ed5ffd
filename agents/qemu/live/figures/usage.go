package figures

import (
	"cmp"
	"context"
	"maps"
	"strconv"

	"etcpve/agents/guest/view"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout"
)

// rest are the figures of a VM that does not run.
func rest(v view.Guest) view.Figures {
	f := view.Figures{
		"cpu": 0, "cpus": v.CPUs(), "disk": 0, "diskread": 0, "diskwrite": 0, "maxdisk": v.BootDisk(), "maxmem": int64(v.Memory()) << 20,
		"mem": 0, "name": v.Title(), "netin": 0, "netout": 0, "qmpstatus": "stopped", "status": "stopped", "uptime": 0, "vmid": v.VMID,
	}
	for _, key := range []string{"tags", "lock"} {
		if v.Main.Has(key) {
			f[key] = v.Main.Get(key)
		}
	}
	if v.Main.Has("shares") || v.Main.Int(layout.QEMU, "balloon") > 0 {
		f["shares"] = v.Main.Int(layout.QEMU, "shares")
	}
	if v.Main.Bool(layout.QEMU, "template") {
		f["template"] = 1
	}
	if least, err := strconv.ParseInt(v.Main.Get("balloon"), 10, 64); err == nil && least > 0 {
		f["balloon_min"] = least << 20
	}
	if len(v.Main.Series("serial")) > 0 {
		f["serial"] = 1
	}
	return f
}

// Figures are those of a VM now, by its last sample and as far as its process tells
// without QEMU.
func (n Node) Figures(v view.Guest, o Observed, sample view.Figures) view.Figures {
	f := rest(v)
	if o.Status == view.Unknown {
		f["status"], f["qmpstatus"] = o.Status, o.Status
	}
	if !o.Runs() {
		return f
	}
	maps.Copy(f, sample)
	f["status"], f["qmpstatus"], f["pid"] = "running", o.Status, o.Process.PID
	if !n.Remote {
		f["mem"], f["memhost"], f["uptime"] = o.usage.RSS, o.usage.RSS, int64(o.usage.Age.Seconds())
		f.Network(cmp.Or(n.Sys, "/sys"), layout.QEMU, v.VMID)
	}
	return f
}

// AllFigures asks QEMU too. One that does not answer still runs.
func (n Node) AllFigures(ctx context.Context, v view.Guest, o Observed, sample view.Figures) view.Figures {
	f := n.Figures(v, o, sample)
	if !o.Runs() || n.Remote {
		return f
	}
	ctx, cancel := context.WithTimeout(ctx, qmpTimeout)
	defer cancel()
	m, err := monitor.Dial(ctx, cmdline.RunFile(n.RunDir, v.VMID, "qmp"))
	if err != nil {
		return f
	}
	defer m.Close()
	ask(ctx, f, m)
	return f
}
