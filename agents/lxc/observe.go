package lxc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/ready"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/record"
	"etcpve/agents/lxc/settings"
	"etcpve/cfs/format/guest"
)

// Observe finds what the power file means now, then looks at the process that holds a container.
func (a *Agent) Observe(ctx context.Context, key string, d Desired) (State, error) {
	vmid, err := vmidOf(key)
	if err != nil {
		return State{}, err
	}
	request, e1 := a.observeRequest(d)
	s, e2 := a.observeProcess(vmid)
	s.Request = request
	if e2 == nil && s.Alive {
		s.Problems = slices.Concat(missingMounts(s.Record), settings.Unapplied(s.Record.Section()))
	}
	if e2 == nil && !s.Alive {
		s.Problems = a.exitWarning(vmid)
	}
	if e1 == nil && e2 == nil {
		s.Findings = a.Readiness.Check(ctx, d.inputs, s.Alive, s.Record.Config, request.Power)
	}
	return s, errors.Join(e1, e2)
}

// exitWarning says why a container is off that nobody has started or stopped since its program failed.
func (a *Agent) exitWarning(vmid uint32) []string {
	exit, found := a.records().LastExit(vmid)
	if !found || exit.Failure == "" || power.WrittenSince(a.Tree, vmid, exit.Power) {
		return nil
	}
	return []string{fmt.Sprintf("the container has stopped, because %s; 'pct log %d' shows its output", exit.Failure, vmid)}
}

// Track has the end of the container noticed, and its readiness probed.
func (a *Agent) Track(_ string, d Desired, s State) {
	if s.Known || d.Standing.Record.Node != "" {
		a.keeper.Wake(d.VMID)
	}
	if s.Alive {
		a.watch(d.VMID, s.Record.Holder)
	}
	a.Boot.TrackDependencies(d.VMID, s.Request, s.Alive)
	a.probes.Track(d.VMID, readyTarget(d, s))
}

// readyTarget returns what to probe of a container; nothing unless it runs.
func readyTarget(d Desired, s State) ready.Target {
	if !s.Alive || s.Frozen {
		return ready.Target{}
	}
	return s.Record.ReadyTarget(d.Config[guest.ReadyKey])
}

func (a *Agent) observeRequest(d Desired) (r power.Request, err error) {
	if d.Text == nil {
		return r, nil
	}
	if r, err = a.Boot.ObserveRequest(d.VMID, d.Text, d.PowerFile, a.shutdowns()); err != nil {
		return r, err
	}
	if r.Power.On() {
		if known, _, _ := a.records().Load(d.VMID); !host.Proc.Alive(known.Holder) { // observeProcess says if it cannot be read
			r.Deferred = a.locking().WhyDeferred(d.VMID, d.Text)
			r.After = a.Boot.ObserveDependencies(d.VMID, d.Main, r)
		}
	}
	skipFor, err := os.ReadFile(a.records().File(d.VMID, record.SkipLock))
	r.SkipLock = r.SkipLock || err == nil && power.State(skipFor) == r.Power
	return r, nil
}

func (a *Agent) observeProcess(vmid uint32) (s State, err error) {
	s.Now = time.Now().Truncate(time.Second)
	if s.Record, s.Known, err = a.records().Load(vmid); err != nil || !s.Known {
		if s.Alive = errors.Is(err, guestkit.ErrUnrecorded); !s.Alive {
			s.DHCP = a.observeDHCP(vmid, s.Record, false)
		}
		return s, err
	}
	if s.Record.Holder.PID == 0 { // an agent ended between the start and its next step
		if err := a.findOrphan(vmid, &s.Record); err != nil {
			return s, err
		}
		s.Orphan = s.Record.Holder.PID != 0
	}
	s.Alive = host.Proc.Alive(s.Record.Holder)
	s.DHCP = a.observeDHCP(vmid, s.Record, s.Alive)
	if s.Alive {
		versions := a.groups.Versions()
		s.Frozen = a.groups.Frozen(versions, vmid)
		s.Stirs = s.Frozen && !a.groups.Still(versions, vmid)
		s.Deaf = isDeaf(s.Record)
		s.Busy = a.busyOf(vmid)
		return s, nil
	}
	how, err := os.ReadFile(a.records().File(vmid, hold.End))
	if errors.Is(err, os.ErrNotExist) || !s.Record.Begun { // a start that was cut short is no end
		return s, nil
	}
	s.Ended, s.Failed, _ = strings.Cut(string(how), "\n")
	return s, err
}

// adoptOrphan records the processes of a container that an earlier agent has started.
func (a *Agent) adoptOrphan(_ context.Context, vmid uint32, _ Action) error {
	r, known, err := a.records().Load(vmid)
	if err != nil || !known || r.Holder.PID != 0 {
		return err
	}
	return a.adopt(vmid, &r)
}

// adopt saves the processes of a container that has begun in its record.
func (a *Agent) adopt(vmid uint32, r *record.Record) error {
	if err := a.findOrphan(vmid, r); err != nil || r.Holder.PID == 0 {
		return err
	}
	return a.records().Save(vmid, *r)
}

// findOrphan adds the processes of a container that has begun to a record that lacks them.
func (a *Agent) findOrphan(vmid uint32, r *record.Record) error {
	order := a.records().File(vmid, hold.Orders)
	holder, ok := host.Proc.Behind(a.records().File(vmid, hold.Holder), strings.TrimSuffix(order, "."+hold.Orders))
	if !ok {
		// It may have begun and ended before anybody looked.
		r.Begun = isThere(a.records().File(vmid, hold.Began)) && isThere(a.records().File(vmid, hold.End))
		return nil
	}
	text, err := os.ReadFile(a.records().File(vmid, hold.Began))
	if err != nil {
		return fmt.Errorf("ct %d: the container's monitor (process %d) has not finished starting: %w", vmid, holder.PID, err)
	}
	pid, err := strconv.Atoi(string(text))
	if err != nil {
		return fmt.Errorf("ct %d: %w", vmid, err)
	}
	first, _ := host.Proc.Find(pid) // if it has ended already, its holder will say so
	r.Holder, r.Init, r.Begun = holder, first, true
	if warning, err := os.ReadFile(a.records().File(vmid, hold.Warning)); err == nil {
		r.Warnings = append(r.Warnings, string(warning))
	}
	return nil
}

// busyOf are the mount points of a container that it did not let go. They are asked for
// again after a while.
func (a *Agent) busyOf(vmid uint32) map[string]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	busy := map[string]bool{}
	for name := range a.busy {
		if key, ok := strings.CutPrefix(name, strconv.FormatUint(uint64(vmid), 10)+" "); ok {
			busy[key] = true
		}
	}
	return busy
}

// busyAgain is after how long a container is asked for a mount point once more.
const busyAgain = 15 * time.Second

func (a *Agent) holdOn(vmid uint32, key string) {
	name := fmt.Sprintf("%d %s", vmid, key)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.busy[name] = true
	ctx := a.ended
	a.wg.Go(func() {
		if wait.Sleep(ctx, busyAgain) != nil {
			return
		}
		a.mu.Lock()
		delete(a.busy, name)
		a.mu.Unlock()
		_ = a.wake(ctx, vmid) // only the end of the agent is an error
	})
}

// watch has a container looked at when the process that holds it ends.
func (a *Agent) watch(vmid uint32, holder host.Process) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.watched[vmid] == holder {
		return
	}
	exit, err := host.Proc.Exit(holder)
	if err != nil && !errors.Is(err, host.ErrGone) {
		return // the next run tries again
	}
	a.watched[vmid] = holder
	ctx := a.ended
	a.wg.Go(func() {
		if err != nil || exit(ctx) == nil { // it has ended
			_ = a.wake(ctx, vmid) // only the end of the agent is an error
		}
	})
}
