package move

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/storage"
)

// aheadState names the snapshot that is sent while the guest still runs.
const aheadState = "__ahead__"

// sendAhead sends the snapshots that can travel before the present state of their volumes. A
// volume that the other node cannot take is refused here, before the guest is shut down.
func (m *Move) sendAhead(ctx context.Context) error {
	for _, c := range m.Cargo {
		if c.Open || c.Replicated || !c.Snapshots && !m.restart {
			continue
		}
		if err := m.sendSnapshots(ctx, c); err != nil {
			return aboutVolume(c.Volume, err)
		}
	}
	return nil
}

// sendSnapshots does nothing for a volume whose stream cannot be incremental.
func (m *Move) sendSnapshots(ctx context.Context, c Cargo) error {
	q, err := m.describe(ctx, askVolume, c)
	if err != nil {
		return err
	}
	_, form, err := m.storages(m.Target).Receivable(c.storage, m.VMID, q.offer())
	if err != nil {
		return err
	}
	incremental, err := m.Catalog.Streams(c.Volume, storage.Stream{Base: aheadState})
	if err != nil || !slices.Contains(incremental, form) {
		return err
	}
	if form == "btrfs" { // its stream holds one snapshot, that of ZFS all earlier ones too
		for _, name := range replica.OldestFirst(replica.SnapshotsOf(m.Config, c.Volume)) {
			if err := m.copy(ctx, c, name); err != nil {
				return fmt.Errorf("snapshot '%s': %w", name, err)
			}
		}
	}
	if !m.restart {
		return nil
	}
	if err := m.Keep(keyAhead, strings.Join(append(m.words(keyAhead), c.Volume), " ")); err != nil {
		return err
	}
	m.dropAhead(ctx, c.Volume)
	if err := m.Catalog.Snapshot(ctx, c.Volume, aheadState); err != nil {
		return err
	}
	m.Log.Printf("pre-copying '%s' while %s is running", c.Volume, m.name())
	return m.copy(ctx, c, aheadState)
}

// dropAhead removes the snapshot that was made to be sent ahead, if the volume has it.
func (j transfer) dropAhead(ctx context.Context, volume string) {
	_ = j.Catalog.DeleteSnapshot(ctx, volume, aheadState) // storages do not tell a missing one from other failures
}
