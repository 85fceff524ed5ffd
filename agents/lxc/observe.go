package lxc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/record"
)

// Observe looks at the process that holds a container.
func (a *Agent) Observe(_ context.Context, key string) (s State, err error) {
	vmid, err := vmidOf(key)
	if err != nil {
		return s, err
	}
	s.Now = time.Now().Truncate(time.Second)
	if s.Record, s.Known, err = a.records().Load(vmid); err != nil || !s.Known {
		return s, err
	}
	if s.Record.Holder.PID == 0 { // an agent ended between the start and its next step
		if err := a.adopt(vmid, &s.Record); err != nil {
			return s, err
		}
	}
	s.Alive = host.Proc.Alive(s.Record.Holder)
	s.Leases = a.lease(vmid, s.Record, s.Alive)
	if s.Alive {
		versions := a.groups.Versions()
		s.Frozen = a.groups.Frozen(versions, vmid)
		s.Stirs = s.Frozen && !a.groups.Still(versions, vmid)
		s.Deaf = isDeaf(s.Record)
		s.Busy = a.busyOf(vmid)
		return s, a.watch(vmid, s.Record.Holder)
	}
	how, err := os.ReadFile(a.records().File(vmid, hold.End))
	if errors.Is(err, os.ErrNotExist) || !s.Record.Begun { // a start that was cut short is no end
		return s, nil
	}
	s.Ended, s.Failed, _ = strings.Cut(string(how), "\n")
	return s, err
}

// adopt notes the processes of a container that has begun.
func (a *Agent) adopt(vmid uint32, r *record.Record) error {
	order := a.records().File(vmid, hold.Orders)
	holder, ok := host.Proc.Behind(a.records().File(vmid, hold.Holder), strings.TrimSuffix(order, "."+hold.Orders))
	if !ok {
		// It may have begun and ended before anybody looked.
		r.Begun = isThere(a.records().File(vmid, hold.Began)) && isThere(a.records().File(vmid, hold.End))
		return nil
	}
	text, err := os.ReadFile(a.records().File(vmid, hold.Began))
	if err != nil {
		return fmt.Errorf("ct %d: its holder (process %d) has not begun: %w", vmid, holder.PID, err)
	}
	pid, err := strconv.Atoi(string(text))
	if err != nil {
		return fmt.Errorf("ct %d: %w", vmid, err)
	}
	first, _ := host.Proc.Find(pid) // if it has ended already, its holder will say so
	r.Holder, r.Init, r.Begun = holder, first, true
	return a.records().Save(vmid, *r)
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
		select {
		case <-time.After(busyAgain):
		case <-ctx.Done():
			return
		}
		a.mu.Lock()
		delete(a.busy, name)
		a.mu.Unlock()
		_ = a.wake(ctx, vmid) // only the end of the agent is an error
	})
}

// watch has a container looked at when the process that holds it ends.
func (a *Agent) watch(vmid uint32, holder host.Process) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.watched[vmid] == holder {
		return nil
	}
	exit, err := host.Proc.Exit(holder)
	if err != nil {
		return nil // it has just ended: the next look finds that
	}
	a.watched[vmid] = holder
	ctx := a.ended
	a.wg.Go(func() {
		if exit(ctx) == nil {
			_ = a.wake(ctx, vmid) // likewise
		}
	})
	return nil
}
