package livecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/state"
)

// Mirrors are the drives that the old QEMU copies to the new one.
type Mirrors struct {
	Drives []string
	Limit  int64                                 // bytes a second for each; 0 for any number
	Join   func(context.Context, net.Conn) error // as for Relay
}

// stallWait is for how long a guest's write may wait for the target. Linux gives a SCSI disk 30 seconds.
const stallWait = 15 * time.Second

// errStalled ends a migration, so that the guest's writes go on.
var errStalled = fmt.Errorf("the target has not confirmed a write to a disk for %s; check its storage and the network", stallWait)

// WhileMirroring calls send once all writes to the drives go to both QEMUs.
//
// If ctx ends or the target stalls, the guest goes on before WhileMirroring returns, because the caller's
// cleanup may wait long for a target that is gone.
func (e End) WhileMirroring(ctx context.Context, m Mirrors, send func(context.Context) error) error {
	var before struct{ Running bool }
	if err := e.talk(ctx, "query-status", nil, &before); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel(nil)
	var connections atomic.Int32
	err := e.Relay(ctx, &running, Disks, func(ctx context.Context, local net.Conn) error {
		connections.Add(1)
		defer connections.Add(-1)
		return m.Join(ctx, local)
	})
	if err == nil {
		err = e.mirror(ctx, m.Drives, m.Limit, func() {
			running.Go(func() { e.watchWrites(ctx, m.Limit, &connections, cancel) })
		})
	}
	if err == nil {
		err = send(ctx)
	}
	if err == nil || ctx.Err() == nil {
		return err
	}
	if err := state.Abort(context.WithoutCancel(ctx), e.talk, before.Running); err != nil {
		e.Log.Printf("the VM cannot go on yet: %s", err) // the cleanup tries again
	}
	return cmp.Or(context.Cause(ctx), err)
}

// blockWrites makes each write of the guest wait for its copy, so that nothing is left to copy during the
// pause. It reports false for a QEMU before 8.2, which cannot change a mirror.
func (e End) blockWrites(ctx context.Context, drives []string) (isBlocking bool, err error) {
	for _, key := range drives {
		err := e.talk(ctx, "block-job-change", map[string]any{"id": copyJob(key), "type": "mirror", "copy-mode": "write-blocking"}, nil)
		if refusal, ok := errors.AsType[*monitor.Error](err); ok && refusal.Class == "CommandNotFound" {
			e.Log.Printf("this QEMU copies the guest's writes in the background, so a busy disk lengthens the pause")
			return false, nil
		}
		if err != nil {
			return false, fmt.Errorf("%s: %w", key, err)
		}
	}
	return true, nil
}

// A mirrorJob is a row of query-block-jobs.
type mirrorJob struct {
	Device, Status, Error string
	Offset, Len           int64 // bytes that have been copied, and that are to be
	IsSynced              bool  `json:"actively-synced"`
}

// mirrorBurst is how many bytes a mirror copies in the background before it rests for its limit.
const mirrorBurst = 16 << 20

// allowedStall returns for how long a job with a limit may copy nothing.
func (j mirrorJob) allowedStall(limit int64) time.Duration {
	if j.IsSynced || limit == 0 {
		return stallWait
	}
	return stallWait + time.Second*mirrorBurst/time.Duration(limit)
}

func (e End) mirrorJobs(ctx context.Context) (mine []mirrorJob, err error) {
	var all []mirrorJob
	err = e.talk(ctx, "query-block-jobs", nil, &all)
	for _, j := range all {
		if strings.HasPrefix(j.Device, jobPrefix) {
			mine = append(mine, j)
		}
	}
	return mine, err
}

// awaitSynced waits until the mirrors have copied what was written before they became write-blocking.
func (e End) awaitSynced(ctx context.Context) error {
	for {
		jobs, err := e.mirrorJobs(ctx)
		if err != nil {
			return err
		}
		isSynced := true
		for _, j := range jobs {
			if j.Status == "concluded" {
				return fmt.Errorf("%s: copying the disk has failed: %s", strings.TrimPrefix(j.Device, jobPrefix), j.Error)
			}
			isSynced = isSynced && j.IsSynced
		}
		if isSynced {
			e.Log.Printf("the disks are in sync; each write now waits for its copy")
			return nil
		}
		if err := wait.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

// watchWrites calls fail if a mirror has had data to copy for stallWait, and has copied none. A QEMU that
// does not answer counts too: it waits for all writes when it pauses the guest. watchWrites returns when the
// mirrors have no connections any more, since the last part of the state may silence QEMU for longer.
func (e End) watchWrites(ctx context.Context, limit int64, connections *atomic.Int32, fail func(error)) {
	type mark struct {
		offset int64
		at     time.Time
	}
	marks := map[string]mark{}
	for wait.Sleep(ctx, time.Second) == nil && connections.Load() > 0 {
		limited, cancel := context.WithTimeout(ctx, stallWait)
		jobs, _ := e.mirrorJobs(limited) // the migration notices a QEMU that has exited
		isStalled := errors.Is(limited.Err(), context.DeadlineExceeded)
		cancel()
		for _, j := range jobs {
			last, isKnown := marks[j.Device]
			isIdle := j.Offset >= j.Len || j.Status == "concluded"
			if !isKnown || isIdle || j.Offset != last.offset {
				marks[j.Device] = mark{j.Offset, time.Now()}
			} else if time.Since(last.at) >= j.allowedStall(limit) {
				isStalled = true
			}
		}
		if isStalled && connections.Load() > 0 {
			fail(errStalled)
			return
		}
	}
}
