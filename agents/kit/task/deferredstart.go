package task

import (
	"fmt"
	"path/filepath"
	"strings"

	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout/pvefs"
)

// DefersStart reports whether the guest in the id of a request must not start until the task has ended and is
// repaired. A task about a snapshot lets it: a start changes no snapshot, and a rollback sets "lock".
func (r Request) DefersStart() bool {
	_, access := r.declaredLock()
	t, _ := tasks.Find(r.Type)
	return access != "" && !t.AllowsStart && r.Params["snapname"] == ""
}

// DeferringStart returns a task of a node that has the lock of a guest and defers its start, or the zero File.
// Each start asks, so it reads only the files that are named after the guest.
func DeferringStart(tree pvefs.Tree, node string, vmid uint32) (File, error) {
	dir := Dir(node)
	entries, err := tree.ReadDir(dir)
	id := fmt.Sprintf(":%d:", vmid)
	for _, e := range entries {
		if !strings.Contains(e.Name(), id) {
			continue
		}
		claimed, _ := upid.Parse(e.Name()) // a request has no type, and no lock yet
		if own, access := (Request{Type: claimed.Type, ID: claimed.ID}).declaredLock(); own != vmid || access == "" {
			continue
		}
		text, err := tree.ReadFile(filepath.Join(dir, e.Name()))
		if err = pvefs.IgnoreMissing(err); err != nil {
			return File{}, err
		}
		if f := parseFile(e.Name(), string(text)); f.IsUnfinished() && f.Request.DefersStart() && f.accessTo(vmid).IsHeld() {
			return f, nil
		}
	}
	return File{}, ignoreNoTasks(err)
}

// WhyLocked says what a start waits for that this task defers.
func (f File) WhyLocked() string {
	if f.repairFailure == "" {
		return "waiting for a task that is working on the guest's volumes: " + f.Name
	}
	return fmt.Sprintf("guest %s %s", f.Request.ID, f.describeFailedRepair())
}
