package task

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"syscall"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A repair can come long after its task, when another guest has the VMID. So a task that has a repair
// notes the IDs of its guests in its file, each in a line "guest-id: VMID=ID".
const guestIDKey = "guest-id"

// identifyGuest returns the ID of the guest with a VMID, or "" if there is no such guest. A guest
// without an ID gets one.
func identifyGuest(ctx context.Context, tree pvefs.Tree, vmid uint32) (string, error) {
	id, exists, err := readGuestID(tree, vmid)
	if err == nil && exists && id == "" {
		return trash.Dir(ctx, tree).Identify(vmid, inventoryfile.NewID())
	}
	return id, err
}

func readGuestID(tree pvefs.Tree, vmid uint32) (id string, exists bool, err error) {
	var r inventory.Record
	if _, exists, err = view.Of(tree).Locate(vmid); exists {
		r, err = inventory.Load(tree, vmid)
	}
	if _, missing := tree.Immediate().Stat("nodes"); err == nil && missing != nil {
		err = fmt.Errorf("%w: %w", errAway, syscall.ENOTCONN) // so a file that was not found may exist
	}
	return r.ID(), exists, err
}

// parseGuestID reads "VMID=ID".
func parseGuestID(text string) (vmid uint32, id string) {
	number, id, _ := strings.Cut(text, "=")
	vmid, _ = layout.ParseVMID(number) // the agent wrote it
	return vmid, id
}

// NoteGuests records which guests have some VMIDs now. The agent calls it for the guests of a request,
// and a task for one that it has created.
func (l *Log) NoteGuests(ctx context.Context, vmids ...uint32) error {
	if l.keep == nil {
		return nil
	}
	for _, vmid := range vmids {
		id, err := identifyGuest(ctx, l.agent.TaskTree, vmid)
		if err == nil && id != "" {
			l.guests[vmid] = id
			err = l.keep(guestIDKey, fmt.Sprintf("%d=%s", vmid, id))
		}
		if err != nil && !IsTreeFull(l.agent.TaskTree, err) { // the tasks that make room must still run
			return fmt.Errorf("cannot record the ID of guest %d: %w", vmid, err)
		}
	}
	return nil
}

// HasLost reports whether a task must leave a VMID alone: it has another guest than the task has noted,
// or the task's lock was revoked. A task of an older release has noted no guest.
func (l *Log) HasLost(ctx context.Context, vmid uint32) (isLost bool, err error) {
	switch {
	case l == nil:
		return false, nil
	case l.locks[vmid] == tasks.Revoked:
		return true, nil
	case l.guests[vmid] == "":
		return false, nil
	}
	err = l.agent.TaskTree.Retry(ctx, func() error {
		id, exists, err := readGuestID(l.agent.TaskTree, vmid)
		isLost = err == nil && exists && id != l.guests[vmid]
		return err
	})
	return isLost, err
}

// takeGuests notes the guests of a request and takes the lock that its type declares, before its handler runs.
func (a *Agent) takeGuests(ctx context.Context, r Request, log *Log) error {
	log.request, log.awaitedLocks = r, strings.Fields(r.Params[tasks.WaitForLock])
	if a.Repairs[r.Type] != nil {
		if err := a.TaskTree.Retry(ctx, func() error { return log.NoteGuests(ctx, r.changedGuests()...) }); err != nil {
			return err
		}
	}
	if err := a.refuseSuccessor(ctx, r, log); err != nil {
		return err
	}
	vmid, access := r.declaredLock()
	if access == "" {
		return nil
	}
	log.locks[vmid] = access // the task's file has said so since it was claimed
	return log.awaitLock(ctx, vmid, access)
}

// hasWorkBesideGuest reports whether a repair is needed whoever has the task's VMID by then. A clone has
// to remove its new guest, a migration within the cluster its old process, and a backup its unfinished
// archive. They ask HasLost themselves.
func (r Request) hasWorkBesideGuest() bool {
	isMigration := r.Type == "qmigrate" || r.Type == "vzmigrate"
	isLocalMigration := isMigration && r.Params["endpoint"] == ""
	return r.Params["newid"] != "" || isLocalMigration || r.Type == "vzdump"
}

// runRepair calls the repair of a task, unless its handler has never run, or it has lost its guest.
func (a *Agent) runRepair(ctx context.Context, f File, log *Log) error {
	r := f.Request.normalized()
	maps.Copy(log.guests, f.guests)
	maps.Copy(log.locks, f.locks)
	vmid, declared := r.declaredLock()
	if log.locks[vmid] = f.accessTo(vmid); declared != "" && log.locks[vmid] == tasks.Waiting {
		return nil
	}
	switch isLost, err := log.HasLost(ctx, vmid); {
	case err != nil:
		return err
	case !isLost || r.hasWorkBesideGuest():
		return a.call(ctx, a.Repairs[r.Type], r, log)
	}
	log.Printf("guest %d is left alone: it was unlocked, or another guest has its VMID now", vmid)
	if a.ReleaseClaims == nil {
		return nil
	}
	return a.call(ctx, a.ReleaseClaims, r, log)
}
