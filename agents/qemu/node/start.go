package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// AwaitStart waits for the end of a start that a task has asked for. With "freeze: 1" the CPUs stay halted.
func (p Node) AwaitStart(ctx context.Context, vmid uint32, since time.Time, limit time.Duration) error {
	err := p.Await(ctx, vmid, since, limit, func(status string) bool {
		if status != "prelaunch" {
			return status == "running"
		}
		r, _, err := p.Record(vmid)
		return err == nil && r.Config.Bool("freeze", false)
	})
	if err == nil || ctx.Err() != nil {
		return err
	}
	return errors.Join(err, p.withdrawFailedStart(ctx, vmid))
}

// withdrawFailedStart keeps the agent from repeating the failed start of a VM with devices of the
// node. A later attempt would take such a device as soon as it is unused for a moment.
func (p Node) withdrawFailedStart(ctx context.Context, vmid uint32) error {
	c, err := p.Load(ctx, vmid)
	if err != nil || !takesDevices(c.Main) || p.Said(vmid).State != reconcile.Failed {
		return nil // a configuration that cannot be read starts nothing
	}
	if running, err := p.Running(ctx, vmid); err != nil || running {
		return err
	}
	return p.Power(ctx, vmid, power.Stopped)
}

// takesDevices reports whether a VM has PCI or USB devices of the node.
func takesDevices(s *guest.Section) bool {
	return len(s.Series("hostpci")) > 0 || slices.ContainsFunc(s.Series("usb"), func(key string) bool {
		o, _ := s.Values(layout.QEMU, key) // the start reports a bad line
		return !strings.EqualFold(o["host"], "spice")
	})
}
