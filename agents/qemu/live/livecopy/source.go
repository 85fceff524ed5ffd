package livecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
)

// out is where this agent listens, for the old QEMU to reach the new one.
func (e End) out(c Channel) string { return cmdline.PrivateFile(e.RunDir, e.VMID, string(c)) }

// talk runs one QMP command.
func (e End) talk(ctx context.Context, command string, args map[string]any, result any) error {
	return e.Command(ctx, e.VMID, command, args, result)
}

// listen opens the socket by which the old QEMU reaches the new one.
func (e End) listen(c Channel) (net.Listener, error) {
	path, err := e.PrivateFile(e.VMID, string(c))
	if err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	return net.Listen("unix", path)
}

// Relay gives each connection that the old QEMU makes to join, which connects it
// with the new one and returns when both have ended. It goes on until ctx ends;
// running counts what it has begun.
func (e End) Relay(ctx context.Context, running *sync.WaitGroup, c Channel, join func(context.Context, net.Conn) error) error {
	l, err := e.listen(c)
	if err != nil {
		return err
	}
	running.Go(func() {
		defer l.Close()
		stop := context.AfterFunc(ctx, func() { l.Close() })
		defer stop()
		for {
			local, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer local.Close()
				defer context.AfterFunc(ctx, func() { local.Close() })()
				if err := join(ctx, local); err != nil && ctx.Err() == nil {
					e.Log.Printf("%s: %s", c, err)
				}
			})
		}
	})
	return nil
}

// copyJob names the block job, and the node it writes to, of a drive.
func copyJob(key string) string { return jobPrefix + key }

const jobPrefix = "migrate-"

// mirror lets the old QEMU copy drives to the new one, at most limit bytes a second each, and returns
// when all writes go to both. It calls onBlocking when the guest's writes begin to wait for the target.
func (e End) mirror(ctx context.Context, drives []string, limit int64, onBlocking func()) error {
	if len(drives) == 0 {
		return nil
	}
	err := e.QMP(ctx, e.VMID, func(q *monitor.Monitor) error {
		for _, key := range drives {
			if err := e.mirrorOne(ctx, q, key, limit); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	e.Log.Printf("copying disks: %s", strings.Join(drives, ", "))
	if err := e.awaitCopies(ctx, "ready"); err != nil {
		return err
	}
	isBlocking, err := e.blockWrites(ctx, drives)
	if err != nil {
		return err
	}
	if !isBlocking {
		return nil
	}
	onBlocking()
	return e.awaitSynced(ctx)
}

func (e End) mirrorOne(ctx context.Context, q *monitor.Monitor, key string, limit int64) error {
	sizes, err := blockjob.Sizes(ctx, node.Talker(q))
	if err != nil {
		return err
	}
	export := map[string]any{"driver": "nbd", "export": Export(key), "discard": "unmap", "server": map[string]any{"type": "unix", "path": e.out(Disks)}}
	// The storage there may have rounded the size up.
	err = q.Run(ctx, "blockdev-add", map[string]any{
		"driver": "raw", "node-name": copyJob(key), "size": sizes[cmdline.NodeName(key)], "discard": "unmap", "file": export,
		"detect-zeroes": "unmap", // QEMU takes the empty clusters of a preallocated qcow2 image for data
	}, nil)
	if err != nil {
		return err
	}
	return q.Run(ctx, "blockdev-mirror", map[string]any{
		"job-id": copyJob(key), "device": cmdline.NodeName(key), "target": copyJob(key), "sync": "full", "speed": limit, "auto-dismiss": false,
	}, nil)
}

// copies are the block jobs that copy drives to another QEMU.
func (e End) copies() blockjob.Set { return blockjob.Set{Prefix: jobPrefix, Talk: e.talk} }

// awaitCopies waits until all copies have come to a status.
func (e End) awaitCopies(ctx context.Context, status string) error {
	all := e.copies()
	done := func(p blockjob.Progress) (bool, error) {
		switch {
		case p.Error != "":
			return false, fmt.Errorf("%s: %s", all.Name(p), p.Error)
		case p.Status == "concluded" && status == "ready":
			return false, fmt.Errorf("%s: copying the running VM's disk has ended before it was complete; check the target storage", all.Name(p))
		}
		return p.Status == status, nil
	}
	say := e.Log.Printf
	if status != "ready" { // which was said
		say = nil
	}
	return all.Await(ctx, done, say)
}

// finishCopies ends copies that are the same as their source, and lets go of what
// they wrote to.
func (e End) finishCopies(ctx context.Context) error {
	all, err := e.copies().List(ctx)
	if err != nil {
		return err
	}
	for _, b := range all {
		// Without force, it ends when the last write has come to the copy.
		if err := e.talk(ctx, "block-job-cancel", map[string]any{"device": b.ID}, nil); err != nil {
			return err
		}
	}
	if err := e.awaitCopies(ctx, "concluded"); err != nil {
		return err
	}
	return e.endCopies(ctx)
}

// endCopies ends all copies as they are.
func (e End) endCopies(ctx context.Context) error {
	all := e.copies()
	if err := all.Cancel(ctx); err != nil {
		return err
	}
	refusals, err := all.Close(ctx)
	return errors.Join(append(refusals, err)...)
}

// downtime is how long a guest may stand still, in milliseconds, where
// migrate_downtime does not say.
const downtime = 100

// maxDowntime is where raising it ends, in milliseconds.
const maxDowntime = 60_000

// roundsEach is how often memory that has changed is sent again before the guest
// may stand still for twice as long.
const roundsEach = 4

// emulated is what runs a guest without KVM. Such guests crashed, rarely, after they
// had run on while QEMU 7.2 sent their memory, so they stand still for that; their
// disks are copied while they run, as those of any other.
const emulated = "tcg"

// StateLimit returns the lower one of a task's limit and a VM's migrate_speed, in bytes a second; 0 for none.
func StateLimit(c *guest.Config, limit int64) int64 {
	if n, err := strconv.ParseInt(c.Main.Get("migrate_speed"), 10, 64); err == nil && n > 0 && (limit == 0 || n<<20 < limit) {
		return n << 20
	}
	return limit
}

// Send sends memory and devices, at most limit bytes a second, 0 for any number.
// Its last part is sent when the copies of disks are the same. Accel is what runs
// the guest, c its configuration. last, which may be nil, is called when the guest has stopped for good.
func (e End) Send(ctx context.Context, c *guest.Config, accel string, limit int64, last func(context.Context) error) error {
	if err := errors.Join(e.settings(ctx, true), e.setChannels(ctx)); err != nil {
		return err
	}
	still := int64(downtime)
	if seconds, err := strconv.ParseFloat(c.Main.Get("migrate_downtime"), 64); err == nil {
		still = int64(seconds * 1000)
	}
	speed := cmp.Or(StateLimit(c, limit), 1<<50)
	if err := e.talk(ctx, "migrate-set-parameters", map[string]any{"max-bandwidth": speed, "downtime-limit": still}, nil); err != nil {
		return err
	}
	if accel == emulated {
		if err := e.talk(ctx, "stop", nil, nil); err != nil {
			return err
		}
	}
	if err := e.startSending(ctx); err != nil {
		return err
	}
	if err := e.awaitState(ctx, "pre-switchover", still); err != nil {
		return err
	}
	if err := e.finishCopies(ctx); err != nil {
		return err
	}
	if last != nil {
		if err := last(ctx); err != nil {
			return err
		}
	}
	if err := e.talk(ctx, "migrate-continue", map[string]any{"state": "pre-switchover"}, nil); err != nil {
		return err
	}
	if err := e.awaitState(ctx, "completed", still); err != nil {
		return err
	}
	e.logDowntime(ctx, accel)
	return nil
}

// logDowntime writes the line of Proxmox VE, which scripts look for.
func (e End) logDowntime(ctx context.Context, accel string) {
	var p progress
	if e.talk(ctx, "query-migrate", nil, &p) != nil {
		return // the migration has succeeded nevertheless
	}
	if accel == emulated {
		p.Downtime = p.TotalTime
	}
	speed := float64(p.RAM.Total) * 1000 / float64(max(p.TotalTime, 1))
	e.Log.Printf("average migration speed: %s/s - downtime %d ms", render.Bytes(speed, 1), p.Downtime)
}

// settings make QEMU stop before the last part, and slow a guest down that changes
// memory too fast, or no longer.
func (e End) settings(ctx context.Context, on bool) error {
	return e.talk(ctx, "migrate-set-capabilities", map[string]any{"capabilities": []map[string]any{
		{"capability": "pause-before-switchover", "state": on},
		{"capability": "auto-converge", "state": on},
	}}, nil)
}

// awaitState waits until the sending of the state has come to a status. A guest
// that changes its memory faster than it is sent may stand still longer.
func (e End) awaitState(ctx context.Context, wanted string, still int64) error {
	rounds, meter := roundsEach, e.Log.Meter("VM-state")
	for {
		var p progress
		if err := e.talk(ctx, "query-migrate", nil, &p); err != nil {
			return err
		}
		switch {
		case p.Status == wanted:
			e.Log.Printf("VM state: %s, %d of %d bytes sent", p.Status, p.RAM.Transferred, p.RAM.Total)
			return nil
		case p.Status == "failed" || p.Status == "cancelled" || p.Status == "cancelling":
			return fmt.Errorf("sending the VM state failed: %s %s", p.Status, p.Error)
		case p.Status == "active" && p.RAM.Rounds > rounds && still < maxDowntime:
			rounds, still = p.RAM.Rounds+roundsEach, still*2
			e.Log.Printf("memory changes faster than it can be sent: raising the allowed downtime to %d ms", still)
			if err := e.talk(ctx, "migrate-set-parameters", map[string]any{"downtime-limit": min(still, maxDowntime)}, nil); err != nil {
				return err
			}
		case p.Status == "active" && p.RAM.Remaining > 0:
			meter.Reach(p.RAM.Total-p.RAM.Remaining, p.RAM.Total)
		}
		if err := wait.Sleep(ctx, state.PollInterval(p.RAM.Remaining)); err != nil {
			return err
		}
	}
}

// Keep lets the VM go on in the old QEMU, as before: running, or not.
func (e End) Keep(ctx context.Context, running bool) error {
	// First of all the guest goes on: its disks can wait for the end of copies.
	err := state.Abort(ctx, e.talk, running)
	e.Channels = 0
	return errors.Join(err, e.endCopies(ctx), e.settings(ctx, false), e.setChannels(ctx))
}
