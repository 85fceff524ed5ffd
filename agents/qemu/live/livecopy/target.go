package livecopy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
)

// Open lets a QEMU that was started to wait take disks and the state of the VM.
// The drives are those to be filled, by key, with the bytes that the source expects of each, or 0 for the
// whole volume. config is what QEMU was started with.
func (e End) Open(ctx context.Context, config cmdline.Config, drives map[string]int64) error {
	// Disks are taken over after the hand-over, not before: until then the other
	// QEMU may get them back.
	err := e.Command(ctx, e.VMID, "migrate-set-capabilities", map[string]any{"capabilities": []map[string]any{
		{"capability": "late-block-activate", "state": true},
	}}, nil)
	if err = errors.Join(err, e.setChannels(ctx)); err != nil {
		return err
	}
	if len(drives) > 0 {
		if err := e.serveDisks(ctx, config, drives); err != nil {
			return err
		}
	}
	e.Log.Printf("QEMU is waiting for the state of VM %d", e.VMID)
	return e.Command(ctx, e.VMID, "migrate-incoming", map[string]any{"uri": "unix:" + e.Socket(Memory)}, nil)
}

// loadWait is how long the end of a state may take to be loaded.
const loadWait = 2 * time.Minute

// Loaded waits until the state of the VM is loaded, and closes what filled its disks.
func (e End) Loaded(ctx context.Context) error {
	if err := e.awaitLoad(ctx); err != nil {
		return err
	}
	e.Channels = 0 // an agent of an older release would not reset it for a snapshot
	return errors.Join(e.setChannels(ctx), e.CloseDisks(ctx))
}

func (e End) awaitLoad(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loadWait)
	defer cancel()
	for {
		var p progress
		if err := e.talk(ctx, "query-migrate", nil, &p); err != nil {
			return e.ExplainExit(ctx, err)
		}
		switch p.Status {
		case "completed":
			return nil
		case "failed":
			return e.ExplainExit(ctx, fmt.Errorf("loading the VM state failed: %s", p.Error))
		}
		if err := wait.Sleep(ctx, state.PollInterval(0)); err != nil {
			return err
		}
	}
}

// ExplainExit returns the new QEMU's own reason if that has exited, and otherwise the failure.
func (e End) ExplainExit(ctx context.Context, failure error) error {
	hasEnded, _ := e.HasEnded(ctx, e.VMID) // false if it cannot be told
	if said := record.Dir(e.RunDir).LastLog(e.VMID); hasEnded && said != "" {
		return fmt.Errorf("QEMU on node '%s' could not load the VM's state: %s", e.Files.Node, said)
	}
	return failure
}

// TakeDisks activates the disks of a paused VM after its hand-over. QEMU would do that
// only when the guest runs, and until then aborts at a resize or another migration.
func (e End) TakeDisks(ctx context.Context) error {
	if e.talk(ctx, "blockdev-set-active", map[string]any{"active": true}, nil) == nil {
		return nil
	}
	var status struct{ Running bool }
	if e.talk(ctx, "query-status", nil, &status) == nil && status.Running {
		return nil // its disks are active, and it may have an NBD server by now
	}
	var drives []struct {
		Inserted struct {
			Node string `json:"node-name"`
		}
	}
	if err := e.talk(ctx, "query-block", nil, &drives); err != nil {
		return fmt.Errorf("the migrated VM cannot take over its disks: %w", err)
	}
	for _, d := range drives {
		// Before version 10, an export is the only way that does not run the guest. QEMU activates
		// the disk, and then refuses the export because it has no NBD server.
		if d.Inserted.Node != "" {
			_ = e.talk(ctx, "block-export-add", map[string]any{"type": "nbd", "id": "activate", "node-name": d.Inserted.Node}, nil)
		}
	}
	return ctx.Err()
}
