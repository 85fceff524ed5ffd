package gitops

import (
	"errors"
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/treesync"
	"etcpve/cfs/format/owned"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

var errLocked = errors.New("a task has locked the guest")

// checkLocks makes a commit wait while a task has locked a guest that it changes: the task would
// overwrite the change, or lose its guest. A backup leaves the settings alone, and may take hours.
func (r *round) checkLocks(changes []treesync.Change) error {
	tree := view.Dir(r.Tree)
	for _, c := range changes {
		_, isConfig := layout.GuestOf(c.Path)
		g, exists := r.guestOf(c.Path)
		if !isConfig || !exists {
			continue
		}
		config, _, err := tree.Guest(g)
		if err != nil { // the transaction finds out that the file has changed
			continue
		}
		lock := config.Main.Get("lock")
		isHarmless := lock == "" || lock == guestkit.LockBackup && c.New != nil
		if !isHarmless && (owned.Tree{View: tree}).IsLockHeld(g.Node, g.VMID, lock) {
			return fmt.Errorf("%w %d (%s)", errLocked, g.VMID, lock)
		}
	}
	return nil
}
