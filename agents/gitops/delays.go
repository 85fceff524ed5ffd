package gitops

import (
	"errors"
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/treesync"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A delay is why a commit waits, together with all later ones.
type delay struct{ error }

// checkSourceNodes makes a commit wait that moves a guest away from a node which is offline.
func (r *round) checkSourceNodes(changes []treesync.Change) error {
	err := treesync.CheckTakeovers(view.Of(r.Tree), changes)
	if _, isTakeover := errors.AsType[*treesync.TakeoverError](err); isTakeover {
		return delay{err}
	}
	return err
}

// checkLocks makes a commit wait while a task has locked a guest that it changes: the task would
// overwrite the change, or lose its guest. A backup leaves the settings alone, and may take hours.
func (r *round) checkLocks(changes []treesync.Change) error {
	tree := view.Of(r.Tree)
	for _, c := range changes {
		_, isConfig := layout.GuestOf(c.Path)
		g, exists, err := r.guestOf(c.Path)
		if err != nil {
			return delay{err}
		}
		if !isConfig || !exists {
			continue
		}
		config, _, err := tree.Guest(g)
		if err != nil { // the transaction finds out that the file has changed
			continue
		}
		lock := config.Main.Get("lock")
		isHarmless := lock == "" || lock == guestkit.LockBackup && c.New != nil
		if !isHarmless && (owned.Tree{View: tree}).MayBeInUse(g.Node, g.VMID) {
			return delay{fmt.Errorf("a task has locked the guest %d (%s)", g.VMID, lock)}
		}
	}
	return nil
}
