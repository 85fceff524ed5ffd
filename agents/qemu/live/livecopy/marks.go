package livecopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
)

// maxMarksBytes is how much of all bitmaps fits into one message to the other node, with its encoding.
const maxMarksBytes = 700 << 10

// withCarrier runs do with a carrier of dirty bitmaps. None of its errors concerns the migration.
func (e End) withCarrier(ctx context.Context, do func(bitmaps.Carrier) error) {
	file, err := e.PrivateFile(e.VMID, "bitmaps.qcow2")
	if err == nil {
		err = e.QMP(ctx, e.VMID, func(q *monitor.Monitor) error {
			return do(bitmaps.Carrier{Talk: node.Talker(q), File: file, Node: jobPrefix + "bitmaps"}) // Keep closes a node with that prefix
		})
	}
	if err != nil {
		e.Log.Printf("a dirty bitmap is left behind, so the next backup reads that disk whole: %s", err)
	}
}

// ListMarks returns the dirty bitmaps of backups that can follow a VM with a configuration.
func (e End) ListMarks(ctx context.Context, config cmdline.Config) (all []bitmaps.Marks) {
	keys := slices.Collect(maps.Values(bitmaps.Drives(config)))
	e.withCarrier(ctx, func(c bitmaps.Carrier) (err error) {
		all, err = c.List(ctx)
		return err
	})
	return slices.DeleteFunc(all, func(m bitmaps.Marks) bool {
		return !slices.ContainsFunc(keys, func(key string) bool { return cmdline.NodeName(key) == m.Node })
	})
}

// SaveMarks returns listed bitmaps with their content. It comes after Send.
func (e End) SaveMarks(ctx context.Context, listed []bitmaps.Marks) (saved []bitmaps.Marks) {
	if len(listed) == 0 {
		return nil
	}
	room := maxMarksBytes
	e.withCarrier(ctx, func(c bitmaps.Carrier) (failures error) {
		for _, m := range listed {
			err := c.Save(ctx, &m)
			if err == nil && len(m.Image) > room {
				err = errors.New("it is too large")
			}
			if err != nil {
				failures = errors.Join(failures, fmt.Errorf("%s: %w", m.Node, err))
				continue
			}
			saved, room = append(saved, m), room-len(m.Image)
		}
		return failures
	})
	return saved
}

// RestoreMarks gives the new QEMU the bitmaps of the old one. It comes after Loaded, and before the hand-over.
func (e End) RestoreMarks(ctx context.Context, all []bitmaps.Marks) {
	if len(all) == 0 {
		return
	}
	e.withCarrier(ctx, func(c bitmaps.Carrier) (failures error) {
		for _, m := range all {
			if err := c.Restore(ctx, m); err != nil {
				failures = errors.Join(failures, fmt.Errorf("%s: %w", m.Node, err))
			}
		}
		return failures
	})
}
