package replication

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// The undo logs of older states begin at the content of the copy, which is lost when a guest runs on it. So
// before a copy becomes live, its node pins that content in a snapshot, or else in a file.

// pinsFile lists, in a guest's store, the snapshots that this node has taken for pinned states.
const pinsFile = "pins.json"

type pins struct {
	Snapshots []pin `json:"snapshots"`
}

type pin struct {
	Volume string `json:"volume"`
	Name   string `json:"name"`
}

func (k *keeper) loadPins() (all pins, err error) {
	if err = k.store().Load(pinsFile, &all); errors.Is(err, statefile.ErrDamaged) { // the list serves only to delete them
		return pins{}, nil
	}
	return all, pvefs.IgnoreMissing(err)
}

// pinOlderStates makes the states of a settled copy independent of it, if it has older ones. Volumes that
// only those states have are listed as kept.
func (k *keeper) pinOlderStates(ctx context.Context, own replica.Copy) error {
	if len(own.Older) == 0 {
		return nil
	}
	damaged, _ := k.inspect(ctx, own)
	var pinned []replica.PinnedState
	bases := map[string]replica.Disk{} // by volume
	for _, state := range own.States() {
		state.Disks, state.Damaged = maps.Clone(state.Disks), state.Damaged || damaged != ""
		for key, d := range state.Disks {
			base, isPinned := bases[d.Volume]
			switch {
			case guest.IsCloudInit(d.Volume): // which is generated
			case slices.Contains(d.Snapshots, state.State):
				base, d.Undo = replica.Disk{Base: state.State}, ""
			case !isPinned:
				var err error
				if base, err = k.pinVolume(ctx, own.State, key, d.Volume); err != nil {
					return fmt.Errorf("cannot keep the older states of '%s': %w", d.Volume, err)
				}
				bases[d.Volume] = base
			}
			state.Disks[key] = replica.Disk{Volume: d.Volume, Line: d.Line, Size: d.Size, Undo: d.Undo, Base: base.Base, Image: base.Image}
		}
		pinned = append(pinned, replica.PinnedState{OlderState: state, Node: k.node.Name, Job: own.Job})
	}
	_, err := replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
		c := r.Copies[k.node.Name]
		if c.State != own.State || len(c.Older) == 0 {
			return replica.ErrUnchanged
		}
		r.Keep(k.node.Name, c.Volumes()...) // Update takes out those that the copy still has
		c.Older, r.Pinned = nil, slices.Concat(pinned, r.Pinned)
		r.Copies[k.node.Name] = c
		return nil
	})
	return err
}

// maxPinTime is how long the recovery of a guest waits for the older states of its copy to be pinned.
const maxPinTime = 20 * time.Second

// pinForTakeover gives the older states up if they cannot be pinned: the guest has to run.
func (k *keeper) pinForTakeover(ctx context.Context, own replica.Copy) {
	if k.isRecovery {
		limited, cancel := context.WithTimeoutCause(ctx, maxPinTime, fmt.Errorf("saving the disks would have delayed the guest by more than %s", maxPinTime))
		defer cancel()
		ctx = limited
	}
	if err := k.pinOlderStates(ctx, own); err != nil {
		k.note("the %d older states of the copy are deleted: %s", len(own.Older), cmp.Or(context.Cause(ctx), err))
	}
}

// pinVolume saves the present content of a volume, and returns the Base or the Image that has it.
func (k *keeper) pinVolume(ctx context.Context, state, key, volume string) (base replica.Disk, err error) {
	canSnapshot, e1 := k.guest.Catalog.Can("snapshot", volume, "")
	b, e2 := k.guest.Catalog.Blockdev(volume, "")
	all, e3 := k.loadPins()
	if err := errors.Join(e1, e2, e3); err != nil {
		return base, err
	}
	// A link in a chain would block rollbacks, and nobody can delete a snapshot of an open TPM state.
	if !canSnapshot || b.Chain != nil || strings.HasPrefix(key, "tpmstate") {
		base.Image, err = k.writeImage(ctx, key, volume)
		return base, err
	}
	base.Base = replica.StatePrefix + "pinned_" + rand.Text()[:8] + "__"
	all.Snapshots = append(all.Snapshots, pin{volume, base.Base})
	if err := k.store().Save(pinsFile, all); err != nil {
		return base, err
	}
	return base, k.alter(state, volume, func() error { return k.guest.Catalog.Snapshot(ctx, volume, base.Base) })
}

// writeImage writes all blocks of a volume as an undo log, unless that would leave too little space.
func (k *keeper) writeImage(ctx context.Context, key, volume string) (string, error) {
	from, err := volumes.OpenReader(ctx, k.node.Images, k.guest.Catalog, volume, "")
	if err != nil {
		return "", err
	}
	defer from.Close()
	var used int64
	var space unix.Statfs_t
	dir := k.node.scratchDir(k.guest.VMID, volume)
	length, err := from.Length()
	if err = cmp.Or(err, from.Data(func(_, n int64) error { used += n; return nil }), os.MkdirAll(dir, 0o700), unix.Statfs(dir, &space)); err != nil {
		return "", err
	}
	if free := int64(space.Bavail) * int64(space.Bsize); free < used+used/4 {
		return "", fmt.Errorf("its data takes %s, and %s has only %s free", render.Bytes(float64(used), 1), dir, render.Bytes(float64(free), 1))
	}
	return k.writeLog(dir, key, func(to replica.Sink) error { return blocks.Copy(ctx, to, from, length) })
}

// renamePins lets the list of snapshots follow volumes to their new names.
func (k *keeper) renamePins(renamed map[string]string) error {
	all, err := k.loadPins()
	if err != nil || len(all.Snapshots) == 0 {
		return err
	}
	for i, p := range all.Snapshots {
		all.Snapshots[i].Volume = cmp.Or(renamed[p.Volume], p.Volume)
	}
	return k.store().Save(pinsFile, all)
}

// hasObsoleteStates reports whether this node has an undo log or a snapshot that no state in a record needs.
func (k *keeper) hasObsoleteStates(r replica.Record) bool {
	logs, _ := k.loadUndoLogs() // what cannot be listed cannot be deleted
	all, _ := k.loadPins()
	needed := r.UndoLogsOn(k.node.Name)
	return slices.ContainsFunc(logs.Paths, func(path string) bool { return !needed[path] }) ||
		slices.ContainsFunc(all.Snapshots, func(p pin) bool { return !r.Pins(k.node.Name, p.Name) })
}

// unpin deletes the snapshots that no state needs. It waits for the end of a migration, during which
// a QEMU has the volumes open without locking them.
func (k *keeper) unpin(ctx context.Context) error {
	all, e1 := k.loadPins()
	r, e2 := replica.Read(view.Of(k.node.Tree), k.guest.VMID)
	if err := errors.Join(e1, e2); err != nil || len(all.Snapshots) == 0 {
		return err
	}
	if k.mayBeMigrating() {
		return replica.ErrBusy
	}
	var left pins
	for _, p := range all.Snapshots {
		if r.Pins(k.node.Name, p.Name) {
			left.Snapshots = append(left.Snapshots, p)
		} else if err := k.alter(r.Copies[k.node.Name].State, p.Volume, func() error { return k.deletePin(ctx, p) }); err != nil {
			return err
		}
	}
	if len(left.Snapshots) == 0 {
		return k.store().Remove(pinsFile)
	}
	return k.store().Save(pinsFile, left)
}

// mayBeMigrating also holds for a guest whose file cannot be read.
func (k *keeper) mayBeMigrating() bool {
	v := view.Of(k.node.Tree)
	g, found, err := v.Locate(k.guest.VMID)
	if err != nil || !found {
		return err != nil
	}
	c, _, err := v.Guest(g)
	return err != nil || c.Main.Get("lock") == guestkit.LockMigrate
}

// deletePin fails only if it is cancelled: storages do not tell a missing snapshot from other failures.
func (k *keeper) deletePin(ctx context.Context, p pin) error {
	done := false
	if inGuest := k.node.Kinds[k.guest.Kind].DeleteSnapshot; inGuest != nil {
		done, _ = inGuest(ctx, k.guest, p.Volume, p.Name)
	}
	if !done {
		_ = k.guest.Catalog.DeleteSnapshot(ctx, p.Volume, p.Name)
	}
	return ctx.Err()
}

// checkPinned records which pinned states of this node lack a volume or a file.
func (k *keeper) checkPinned(ctx context.Context, seen replica.Record) error {
	isLost := map[pin]bool{}
	check := func(r *replica.Record) error {
		result := replica.ErrUnchanged
		for i, p := range r.Pinned {
			if p.Node == k.node.Name && p.Missing != k.lacksPart(ctx, p, isLost) {
				r.Pinned[i].Missing, result = !p.Missing, nil
			}
		}
		return cmp.Or(ctx.Err(), result)
	}
	if seen.Pinned = slices.Clone(seen.Pinned); check(&seen) != nil {
		return nil
	}
	_, err := replica.Update(ctx, k.node.Tree, k.guest.VMID, check)
	return err
}

// lacksPart looks up each snapshot once, and notes the result in isLost.
func (k *keeper) lacksPart(ctx context.Context, p replica.PinnedState, isLost map[pin]bool) bool {
	for _, d := range p.Disks {
		base := pin{d.Volume, d.Base}
		if _, known := isLost[base]; !known && d.Base != "" {
			isLost[base] = volumes.LacksSnapshot(ctx, k.guest.Catalog, d.Volume, d.Base)
		}
		if isLost[base] || slices.ContainsFunc([]string{d.Image, d.Undo}, func(path string) bool { _, err := os.Stat(path); return path != "" && err != nil }) {
			return true
		}
	}
	return false
}
