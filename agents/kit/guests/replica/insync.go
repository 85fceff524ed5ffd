package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// ErrGuestEnded is the end of a mirror whose guest no longer runs.
var ErrGuestEnded = errors.New("the guest has stopped")

// A Mirror passes the writes of a running guest to sinks before the guest sees them complete. If a sink
// fails or its process dies, the write waits until the mirror is ended.
type Mirror interface {
	// Check fails if writes no longer reach the sinks.
	Check(ctx context.Context) error
	// Trim takes the writes that the sinks have acknowledged out of a mark, if isIntact then says that
	// the copy has them all.
	Trim(ctx context.Context, mark string, isIntact func() bool) error
	// Close stops answering the guest. No sink may be blocking.
	Close()
}

// InSync returns the node whose copy has every write that the guest has seen complete, or "".
func (r Record) InSync() string {
	for node, c := range r.Copies {
		if c.InSync && c.IsComplete() {
			return node
		}
	}
	return ""
}

// DataTime is the time of the copy's data, which is now for one that is in sync.
func (c Copy) DataTime() int64 {
	if c.InSync && c.IsComplete() {
		return time.Now().Unix()
	}
	return c.Time
}

// MarkStale records that a guest is about to write what its copies lack. It always writes, which also
// proves that no earlier write of the record is still on its way. It fails if node has lost the guest.
func MarkStale(ctx context.Context, tree pvefs.Tree, vmid uint32, node string) error {
	_, err := Update(ctx, tree, vmid, func(r *Record) error {
		switch {
		case r.Node == "":
			return ErrUnchanged
		case !r.IsLiveOn(node):
			return fmt.Errorf("guest %d has been taken over from this node", vmid)
		}
		for name, c := range r.Copies {
			c.Time, c.InSync = c.DataTime(), false
			r.Copies[name] = c
		}
		return nil
	})
	return err
}

// KeepLastCopyInSync covers work on a stopped guest that has lost a replicated volume. That work marks a
// synchronous copy stale although it is bound to fail, and no run could bring the copy in sync again.
// restore takes the mark back if hasLostVolume still holds, so that HA may use the copy.
func KeepLastCopyInSync(ctx context.Context, tree pvefs.Tree, vmid uint32, node string, hasLostVolume func(Copy) bool) (restore func()) {
	before, _ := Read(view.Of(tree), vmid) // whoever needs the record reports that it cannot be read
	target := before.InSync()
	if target == "" || !before.IsLiveOn(node) || !hasLostVolume(before.Copies[target]) {
		return func() {}
	}
	return func() {
		if !hasLostVolume(before.Copies[target]) { // a hookscript or a restore may have provided it
			return
		}
		_, _ = Update(ctx, tree, vmid, func(r *Record) error { // a stale copy can still be activated by hand
			c := r.Copies[target]
			if r.Node != node || c.State != before.Copies[target].State || !c.IsComplete() || c.Diverged {
				return ErrUnchanged
			}
			c.InSync = true
			r.Copies[target] = c
			return nil
		})
	}
}
