// Package node gives container tasks access to a container's configuration, power file and processes
// by VMID.
package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/kinds"
	"etcpve/agents/guest/move"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/rehearsal"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/inuse"
	"etcpve/agents/lxc/mounted"
	"etcpve/agents/lxc/record"
	"etcpve/agents/storage"
	"etcpve/cfs/format"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// A Node is one node's containers. All fields but Program are required.
type Node struct {
	conf.Files
	RunDir  string // of the node's containers
	Output  string // for what those print that are a single program
	Catalog storage.Catalog
	Program string // that enters containers; default hold.Program()

	Rehearsal rehearsal.Start // of the agent, which imports this package; nil for callers that restart no container
}

var (
	_ job.Driver     = Node{}
	_ kinds.Runner   = Node{}
	_ move.Restarter = Node{}
)

// Job is a task about one of the containers.
func (n Node) Job(vmid uint32, params map[string]string, log *task.Log) job.Job {
	n.Catalog = n.Catalog.For(vmid)
	return job.Job{Files: n.Files, Catalog: n.Catalog, Guest: n, VMID: vmid, Params: params, Log: log}
}

func (n Node) records() record.Dir { return record.Dir(n.RunDir) }

// Running reports whether a container runs, frozen or not. One whose volumes are still being
// written to does.
func (n Node) Running(_ context.Context, vmid uint32) (bool, error) {
	r, ok, err := n.records().Load(vmid)
	if !ok {
		_, runs := n.records().FromPIDFile(vmid)
		return runs, guestkit.UnlessUnrecorded(err)
	}
	return r.Holder.PID != 0 && (host.Proc.Alive(r.Holder) || mounted.Held(n.Catalog, r.Section())), err
}

// FirstProcess returns the PID of a running container's first process.
func (n Node) FirstProcess(vmid uint32) (pid int, isRunning bool) {
	r, _, _ := n.records().Load(vmid) // one that cannot be read names none
	return r.Init.PID, r.Init.PID != 0 && host.Proc.Alive(r.Init)
}

// Returns reports whether a container has ended by itself and is to be started again.
func (n Node) Returns(vmid uint32) bool {
	r, _, err := n.records().Load(vmid)
	return err == nil && !r.Again.IsZero()
}

// Status is the operator's word for what a container does.
func (n Node) Status(ctx context.Context, vmid uint32) (string, error) {
	running, err := n.Running(ctx, vmid)
	switch {
	case err != nil || !running:
		return "stopped", err
	case cgroup.Here.Frozen(cgroup.Here.Versions(), vmid):
		return "paused", nil
	}
	return "running", nil
}

// Start lets a container run, and waits until it does. A start that fails is withdrawn.
func (n Node) Start(ctx context.Context, vmid uint32) error {
	g := layout.Guest{VMID: vmid, Node: n.Node, Kind: layout.LXC}
	wasLaunched := n.watchLaunch(vmid)
	since := reconcile.Now()
	err := n.power(ctx, vmid, power.Running)
	if err == nil {
		hasStarted := func(ctx context.Context) bool {
			awaitsEarlierRestart := n.Returns(vmid) && !wasLaunched()
			return !awaitsEarlierRestart && n.hasBecome(ctx, vmid, "running")
		}
		err = power.AwaitOrWithdraw(ctx, n.Tree, g, n, func() error {
			return n.AwaitAgent(ctx, vmid, since, power.StartTimeoutOf(n.Tree, g), statusPoll, hasStarted)
		})
	}
	if err == nil && power.IsOff(n.Tree, vmid) && !wasLaunched() {
		err = power.ErrWithdrawn
	}
	if err != nil {
		return power.StartError{Cause: err}
	}
	return nil
}

// watchLaunch returns a function that reports whether a container was launched since, even if it
// has ended again. Each launch makes a new log, which outlasts the container.
func (n Node) watchLaunch(vmid uint32) func() bool {
	log := n.records().File(vmid, hold.Log)
	before, _ := os.Stat(log) // there is none before the first start
	return func() bool {
		now, err := os.Stat(log)
		return err == nil && !os.SameFile(before, now)
	}
}

// AwaitPostStop waits until the agent has run the hookscript of a container that has stopped.
func (n Node) AwaitPostStop(ctx context.Context, vmid uint32) error {
	stopped, _, err := n.records().Load(vmid)
	if err != nil || !stopped.Begun || stopped.Config["hookscript"] == "" {
		return err
	}
	return n.AwaitAgent(ctx, vmid, time.Now(), guestkit.StopHookTimeout+endWait, statusPoll, func(context.Context) bool {
		r, _, err := n.records().Load(vmid)
		state := n.Said(vmid).State
		hasNoAgent := state == "" || state == reconcile.Unknown
		return hasNoAgent || err == nil && r.Holder != stopped.Holder
	})
}

// AwaitEndHandled waits until the agent has dealt with a program that has exited by itself. Until then it
// would answer "running" in the power file with "stopped".
func (n Node) AwaitEndHandled(ctx context.Context, vmid uint32) error {
	return n.AwaitAgent(ctx, vmid, time.Now(), guestkit.StopHookTimeout+endWait, statusPoll, func(context.Context) bool {
		r, isKnown, err := n.records().Load(vmid) // that of a program which has exited at once names no process
		return err == nil && (!isKnown || r.Crash != "" || !r.Again.IsZero() || host.Proc.Alive(r.Init))
	})
}

// Become writes the power file of a container and waits until it is as wanted.
func (n Node) Become(ctx context.Context, vmid uint32, s power.State, limit time.Duration, wanted string) error {
	since := reconcile.Now()
	if err := n.power(ctx, vmid, s); err != nil {
		return err
	}
	return n.await(ctx, vmid, since, limit, wanted)
}

// SkipLock lets the agent bring a locked container into one state, until done is called.
func (n Node) SkipLock(vmid uint32, s power.State) (done func(), err error) {
	return func() { n.EndSkipLock(vmid) }, statefile.Write(n.records().File(vmid, record.SkipLock), []byte(s), 0o600)
}

// EndSkipLock makes the agent obey the lock of a container again.
func (n Node) EndSkipLock(vmid uint32) {
	_ = os.Remove(n.records().File(vmid, record.SkipLock)) // the agent may have removed it
}

// moveWait is how long a container may take to switch off for a move, unless told.
const moveWait = 3 * time.Minute

// moveTimeout is moveWait, unless the task has a timeout or the container's startup setting allows more.
func moveTimeout(j job.Job, c *guest.Config) time.Duration {
	return j.Seconds("timeout", max(power.DownTimeOr(c.Main.Get("startup"), 0), moveWait))
}

// ShutdownForMove shuts a locked container down and waits until the agent has cleaned up, so that
// its post-stop hook has run before it starts elsewhere.
func (n Node) ShutdownForMove(ctx context.Context, j job.Job) error {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	if err := c.StartError(); err != nil {
		return fmt.Errorf("%s would not start again: %w", j.Name(), err)
	}
	if obstacles := rehearsal.Start(n.Rehearse).ObstaclesAfterTask(ctx, view.Of(j.Tree), n.Guest(j.VMID), c); obstacles != nil {
		return fmt.Errorf("%s would not start again: %s", j.Name(), strings.Join(obstacles, "; "))
	}
	done, err := n.SkipLock(j.VMID, power.Stopped)
	if err != nil {
		return err
	}
	defer done()
	j.Log.Printf("shutdown %s", j.Name())
	if err := n.ShutDownToRestart(ctx, j, moveTimeout(j, c)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, moveWait)
	defer cancel()
	for {
		if _, known, err := n.records().Load(j.VMID); err != nil || !known {
			return err
		}
		if wait.Sleep(ctx, statusPoll) != nil {
			return fmt.Errorf("the agent has not cleaned up after %s: %w", j.Name(), ctx.Err())
		}
	}
}

func (n Node) power(ctx context.Context, vmid uint32, s power.State) error {
	return n.Tree.Retry(ctx, func() error { return power.Write(n.Tree, vmid, s) })
}

// statusPoll is how often a container that is waited for is looked at.
const statusPoll = 10 * time.Millisecond

// await polls until a container is as wanted. It ends early with what the agent has said
// since then stands in the way.
func (n Node) await(ctx context.Context, vmid uint32, since time.Time, limit time.Duration, wanted string) error {
	return n.AwaitAgent(ctx, vmid, since, limit, statusPoll, func(ctx context.Context) bool { return n.hasBecome(ctx, vmid, wanted) })
}

func (n Node) hasBecome(ctx context.Context, vmid uint32, wanted string) bool {
	status, err := n.Status(ctx, vmid)
	return err == nil && status == wanted || wanted == "running" && n.over(vmid)
}

// over reports whether a container that was started has ended already, as it had little to do.
func (n Node) over(vmid uint32) bool {
	text, err := n.Tree.ReadFile(layout.PowerPath(vmid))
	return n.Returns(vmid) || err == nil && format.PowerState(string(text)) == string(power.Stopped)
}

// endWait is how long a killed container may take to be gone.
const endWait = 10 * time.Second

// Stop ends a container at once. The record and the power file say so first, so that the
// agent sees an end that was wanted.
func (n Node) Stop(ctx context.Context, vmid uint32, say func(format string, args ...any)) error {
	r, _, err := n.records().Load(vmid)
	if err = guestkit.UnlessUnrecorded(err); err != nil {
		return err
	}
	alive := r.Holder.PID != 0 && host.Proc.Alive(r.Holder)
	if alive && r.Stopping.IsZero() {
		job.RunPreStop(ctx, n.Catalog, n.RunDir, vmid, r.Config["hookscript"], say)
	}
	if alive {
		if unlock, err := n.Lock(ctx, vmid); err == nil { // an agent that holds it for too long keeps nothing alive
			err = n.records().Update(vmid, func(r *record.Record) { r.Stopping = time.Now().Truncate(time.Second) })
			unlock()
			if err != nil {
				return err
			}
		}
	}
	if err := n.Tree.Retry(ctx, func() error { return power.WriteIfConfigured(n.Tree, vmid, power.Stopped) }); err != nil || !alive {
		return err
	}
	for _, p := range []host.Process{r.Init, r.Holder} {
		if p == r.Holder {
			say("the container has not stopped: killing its monitor (process %d)", p.PID)
		}
		if err := host.Proc.Signal(p, syscall.SIGKILL); err != nil && !errors.Is(err, host.ErrGone) {
			return err
		}
		cgroup.Here.LetDie(vmid)
		ending, cancel := context.WithTimeout(ctx, endWait)
		if err = host.Proc.WaitExit(ending, r.Holder); err == nil {
			err = n.await(ending, vmid, time.Now(), endWait, "stopped")
		}
		cancel()
		if err == nil {
			return nil
		}
	}
	return err
}

// Freeze stops all processes of a container, or lets them go on.
func (n Node) Freeze(ctx context.Context, vmid uint32, thaw bool) error {
	if running, err := n.Running(ctx, vmid); err != nil || !running {
		return err
	}
	if thaw {
		return cgroup.Here.Thaw(cgroup.Here.Versions(), vmid)
	}
	return cgroup.Here.Freeze(ctx, cgroup.Here.Versions(), vmid)
}

func (n Node) container(vmid uint32) hold.Container {
	return hold.Container{Program: hold.Program(), Order: n.records().File(vmid, hold.Orders)}
}

// Devices are the volumes that a running container has, by their keys.
func (n Node) Devices(ctx context.Context, vmid uint32) (map[string]string, error) {
	if running, err := n.Running(ctx, vmid); err != nil || !running {
		return nil, err
	}
	r, _, err := n.records().Load(vmid)
	devices := map[string]string{}
	for _, v := range guest.Volumes(layout.LXC, r.Section()) {
		devices[v.Key] = v.Volume
	}
	return devices, err
}

// HasMounted reports whether any process of a container has a volume mounted.
func (n Node) HasMounted(vmid uint32, volume string) (bool, error) {
	if !n.Alive(vmid) {
		return false, nil
	}
	path, err := n.Catalog.Path(volume)
	if err != nil {
		return false, nil // whoever goes on with the volume hears why
	}
	return inuse.ByContainer(vmid, path)
}

// Adopt notes what of a running container is in effect since a task changed it. The caller
// holds the lock.
func (n Node) Adopt(vmid uint32, key string, change func(inEffect string) string) error {
	return n.records().Update(vmid, func(r *record.Record) {
		if r.Config[key] = change(r.Config[key]); r.Config[key] == "" {
			delete(r.Config, key)
		}
	})
}

// Alive reports whether something holds a container, whatever its agent says.
func (n Node) Alive(vmid uint32) bool {
	_, alive := n.anyHolder(vmid)
	return alive
}

// Started returns the containers that may run.
func (n Node) Started() ([]uint32, error) { return n.records().VMIDs() }

// anyHolder asks the pid file and the record, because either may be damaged.
func (n Node) anyHolder(vmid uint32) (host.Process, bool) {
	if p, runs := n.records().FromPIDFile(vmid); runs {
		return p, true
	}
	r, _, _ := n.records().Load(vmid) // one that cannot be read names none
	return r.Holder, r.Holder.PID != 0 && host.Proc.Alive(r.Holder)
}

// Kill ends that, and the container with it.
func (n Node) Kill(vmid uint32) error {
	p, alive := n.anyHolder(vmid)
	if !alive {
		return nil
	}
	if err := host.Proc.Signal(p, syscall.SIGKILL); err != nil && !errors.Is(err, host.ErrGone) {
		return err
	}
	return nil
}

// Travels is false: containers move while they are off.
func (Node) Travels() bool { return false }

// HookOutput has what the containers' hookscripts have printed.
func (n Node) HookOutput() guestkit.HookOutput { return guestkit.HookOutput(n.RunDir) }

// Rehearse implements readiness.Rehearser.
func (n Node) Rehearse(ctx context.Context, v *view.View, g layout.Guest) ([]string, error) {
	if n.Rehearsal == nil {
		return nil, nil
	}
	return n.Rehearsal(ctx, v, g)
}
