package lxc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"runtime"
	"time"

	"etcpve/agents/guest/view"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/sample"
	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/hold"
	"etcpve/cfs/layout"
)

// measureEvery is how often all containers are measured.
const measureEvery = 10 * time.Second

// spent is the CPU time that a container had used at some time.
type spent struct {
	first host.Process
	cpu   time.Duration
	at    time.Time
}

// measure publishes a sample of each container of the node, and balances their CPUs, until ctx ends.
func (a *Agent) measure(ctx context.Context) {
	tick := time.NewTicker(measureEvery)
	defer tick.Stop()
	before, failed := map[uint32]spent{}, false
	rota := &sample.Rota{Tree: a.Tree, Node: a.Node, Kind: layout.LXC, Started: a.records().VMIDs}
	for {
		err := a.sample(ctx, rota, before, time.Now())
		if err != nil && !failed && !errors.Is(err, os.ErrNotExist) { // without a tree there is nobody to tell
			a.Log.Log(ctx, slog.LevelWarn, "statistics of containers are incomplete", "err", err)
		}
		failed = err != nil
		if err := a.balance(); err != nil {
			a.Log.Debug("cannot balance containers across CPUs", "err", err) // one may have ended meanwhile
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// sample measures the containers of one round; before has what they had used at the last look.
func (a *Agent) sample(ctx context.Context, rota *sample.Rota, before map[uint32]spent, now time.Time) (failures error) {
	node := view.Node{Tree: a.Tree, Name: a.Node, Kind: layout.LXC}
	vmids, all := rota.Next()
	if all {
		vmids, failures = node.VMIDs()
	}
	var measured []sample.Guest
	v := a.groups.Versions()
	for _, vmid := range vmids {
		g, err := node.Load(vmid)
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		s := sample.Guest{
			VMID: vmid, Name: g.Title(), Status: "stopped", Template: g.Main.Bool(layout.LXC, "template"), Time: now, Uptime: sample.Count(0),
			CPUs: sample.Count(cmp.Or(g.CPUs(), runtime.NumCPU())), Memory: sample.Count(int64(g.Memory()) << 20), Disk: sample.Count(g.BootDisk()), DiskUsed: sample.Count(0),
		}
		if r, _, _ := a.records().Load(vmid); r.Holder.PID != 0 && host.Proc.Alive(r.Holder) {
			a.takes(ctx, v, &s, r.Init, before, cmp.Or(g.CPUs(), runtime.NumCPU()))
		} else {
			delete(before, vmid)
		}
		measured = append(measured, s)
	}
	return errors.Join(failures, sample.Publish(a.Tree, rota.Lines(measured, now)))
}

// takes adds what a running container takes.
func (a *Agent) takes(ctx context.Context, v cgroup.Versions, s *sample.Guest, first host.Process, before map[uint32]spent, cpus int) {
	usage, err := host.Proc.Usage(first)
	if err != nil {
		return // it has just ended
	}
	s.Status, s.Uptime = "running", sample.Count(int64(usage.Age.Seconds()))
	if a.groups.Frozen(v, s.VMID) {
		s.Status = "paused"
	}
	memory := a.groups.Memory(v, s.VMID)
	s.MemoryUsed, s.MemoryHost = sample.Count(memory), sample.Count(memory)
	now := spent{first, a.groups.CPU(v, s.VMID), s.Time}
	if last := before[s.VMID]; last.first == first && now.at.After(last.at) {
		s.CPU = sample.Share((now.cpu - last.cpu).Seconds() / now.at.Sub(last.at).Seconds() / float64(cpus))
	}
	before[s.VMID] = now
	read, written := a.groups.Disks(v, s.VMID)
	s.DiskRead, s.DiskWrite = sample.Count(read), sample.Count(written)
	f := view.Figures{}
	f.Network("/sys", layout.LXC, s.VMID)
	s.NetIn, s.NetOut = sample.Count(f["netin"].(uint64)), sample.Count(f["netout"].(uint64))
	if space, err := a.space(ctx, s.VMID, first.PID); err == nil {
		s.Disk, s.DiskUsed = sample.Count(space.Size), sample.Count(space.Used)
	}
	s.Pressure = sample.PressureAt(a.groups.Pressure(s.VMID), ".pressure")
}

// space measures the root of a container. A confined agent may not look into a privileged one.
func (a *Agent) space(ctx context.Context, vmid uint32, first int) (hold.Space, error) {
	if space, err := hold.SpaceOf(first); !errors.Is(err, os.ErrPermission) {
		return space, err
	}
	answer, err := a.container(vmid).Do(ctx, hold.Change{First: first, Measure: true})
	return answer.Space, err
}
