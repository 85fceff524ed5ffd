// Package methods defines the API methods that only containers have, and extends those of
// agents/guest/methods. Tasks on the container's node make the changes.
package methods

import (
	"cmp"
	"context"
	"maps"
	"runtime"
	"strconv"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/guest/remote"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/lxc/attach"
	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/create"
	"etcpve/agents/lxc/record"
	"etcpve/agents/lxc/verbs"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// one is where a container is in the API.
const one = " /nodes/{node}/lxc/{vmid}"

// extension is where it has the methods that Proxmox VE lacks.
const extension = " /etcpve/nodes/{node}/lxc/{vmid}"

// A driver answers what only liblxc's guests know.
type driver struct {
	guests.Domain
	run string
}

// Table returns all methods about containers. Their kind, its driver and its extras are
// filled in; run is the run directory of the node's containers, and output has what they print.
func Table(d guests.Domain, run, output string) []method.Method {
	d.Kind, d.Driver = layout.LXC, driver{d, run}
	d.Obstacles = map[string]guests.Obstacle{"fsck": previewFsck}
	d.Extras = map[string]guests.Extra{
		"start":    {Root: "skiplock", Check: notRunning},
		"stop":     {Root: "skiplock", Check: notStopped},
		"shutdown": {Check: notStopped},
	}
	needs := method.On("/vms/{vmid}", "VM.PowerMgmt")
	own := []method.Method{
		remote.Method(d), fsckMethod(d), logMethod(d, output),
		{At: "POST" + one + "/status/suspend", Tool: "pct suspend <vmid>", Text: "Suspend a container by freezing all of its processes.", Needs: needs, Do: d.Task("suspend", guests.Unlocked, guests.Running)},
		{At: "POST" + one + "/status/resume", Tool: "pct resume <vmid>", Text: "Resume a suspended container.", Needs: needs, Do: d.Task("resume", guests.Unlocked, guests.Running)},
	}
	own = append(own, method.Method{
		At: "POST" + one + "/move_volume", Tool: "pct move-volume <vmid> <volume> <storage> <target-vmid> <target-volume>", Text: "Move a volume of a stopped container to another storage, or to another container.",
		Needs: method.On("/vms/{vmid}", "VM.Config.Disk"), Do: d.Task("move_volume", guests.Unlocked, moveVolume), Keys: tasks.Parameters(verbs.Move)})
	own = append(own, method.Method{
		At: "POST" + one + "/update", Tool: "pct update <vmid>", Text: "Update a container to the present version of its image, and go back if that does not become ready.",
		Needs: method.On("/vms/{vmid}", "VM.Config.Disk", "VM.PowerMgmt"), Do: d.Task("update", guests.Unlocked, updatable), Keys: tasks.Parameters(tasks.Update)})
	own = append(own, method.Method{At: "GET" + one + "/interfaces", Text: "List the network interfaces of a container with their IP addresses.", OnNode: true, Needs: method.On("/vms/{vmid}", "VM.Audit"), Do: d.About(driver{d, run}.interfaces)})
	own = append(own, guestAgent{driver{d, run}, &attach.Jobs{}}.methods()...)
	return append(guests.Table(d), method.Table(guests.Names(), own...)...)
}

// updatable refuses a container without an image, and a caller without space for a new root, before a task is started.
func updatable(_ context.Context, a *guests.Asked) error {
	if err := create.CheckUpdatable(a.Guest.Config, a.Bool("revert")); err != nil {
		return err
	}
	if a.Bool("check") || a.Bool("revert") {
		return nil
	}
	return a.Authorizer().SpaceForImage(a.Guest.Main)
}

// moveVolume asks for what the task of all guests calls a disk.
func moveVolume(ctx context.Context, a *guests.Asked) error {
	for volume, disk := range map[string]string{"volume": "disk", "target-volume": "target-disk"} {
		if key := a.Values[volume]; key != "" {
			a.Values[disk], a.Params[disk] = key, key
			delete(a.Params, volume)
		}
	}
	a.Task = verbs.Move
	return guests.MoveDisk(ctx, a)
}

// process returns what holds a container, if it runs.
func (d driver) process(node string, vmid uint32) (record.Record, bool) {
	if node != d.Node {
		return record.Record{}, false
	}
	r, _, _ := record.Dir(d.run).Load(vmid) // the agent reports a record that cannot be read
	return r, r.Holder.PID != 0 && host.Proc.Alive(r.Holder)
}

func (d driver) Observe(_ context.Context, node string, vmid uint32) (status string, runs bool) {
	if node != d.Node {
		status, _ = view.Node{Tree: d.Tree, Name: node, Kind: layout.LXC}.Reported(vmid)
		return status, status == "running" || status == "paused"
	}
	switch _, runs := d.process(node, vmid); {
	case !runs:
		return "stopped", false
	case cgroup.Here.Frozen(cgroup.Here.Versions(), vmid):
		return "paused", true
	}
	return "running", true
}

// Figures are those of a container now, as far as control groups tell.
func (d driver) Figures(ctx context.Context, node string, g view.Guest, sample view.Figures, _ bool) view.Figures {
	swap, _ := strconv.ParseInt(g.Main.Get("swap"), 10, 64) // none unless it is set
	f := view.Figures{
		"cpu": 0, "cpus": cmp.Or(g.CPUs(), runtime.NumCPU()), "disk": 0, "diskread": 0, "diskwrite": 0, "maxdisk": g.BootDisk(), "maxmem": int64(g.Memory()) << 20,
		"maxswap": swap << 20, "mem": 0, "name": g.Title(), "netin": 0, "netout": 0, "status": "stopped", "swap": 0, "type": "lxc", "uptime": 0, "vmid": g.VMID,
	}
	for _, key := range []string{"tags", "lock"} {
		if g.Main.Has(key) {
			f[key] = g.Main.Get(key)
		}
	}
	if g.Main.Bool(layout.LXC, "template") {
		f["template"] = 1
	}
	status, runs := d.Observe(ctx, node, g.VMID)
	if status == view.Unknown {
		f["status"] = status
	}
	if !runs {
		return f
	}
	maps.Copy(f, sample.WithPressureAsText())
	f["status"] = "running"
	if status == "paused" {
		f["status"] = status
	}
	r, here := d.process(node, g.VMID)
	if !here {
		return f
	}
	v := cgroup.Here.Versions()
	f["pid"], f["mem"], f["swap"] = r.Init.PID, cgroup.Here.Memory(v, g.VMID), cgroup.Here.Swap(v, g.VMID)
	if usage, err := host.Proc.Usage(r.Init); err == nil {
		f["uptime"] = int64(usage.Age.Seconds())
	}
	f.Network("/sys", layout.LXC, g.VMID)
	return f
}

// Change reads the change that parameters ask for.
func (driver) Change(params map[string]string, _ *guest.Config) (ch edit.Change, unlocks bool, err error) {
	ch, err = verbs.Read(params)
	return ch, false, err
}

// Devices are the settings by which a container uses what only its node has.
func (driver) Devices(c *guest.Config) []string { return guestkit.LocalMounts(c.Main) }

// Abilities are none that a page has to know of.
func (driver) Abilities(view.Guest) method.Record { return method.Record{} }
