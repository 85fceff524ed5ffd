package owned

import (
	"errors"
	"io/fs"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout"
)

// LockLasts reports whether a guest on a node is locked by an operation or a hibernation that has not ended.
func (t Tree) LockLasts(node string, c *guest.Config) bool {
	lock := c.Main.Get("lock")
	return lock == "suspended" && c.Main.Has("vmstate") || lock != "" && t.MayBeInUse(node, c.VMID)
}

// MayBeInUse reports whether a guest on a node has a LockOwner, or that is not known.
func (t Tree) MayBeInUse(node string, vmid uint32) bool {
	_, found, err := t.LockOwner(node, vmid)
	return found || err != nil
}

// LockOwner returns the running task to which the "lock" line of a guest on a node belongs. The task of a
// clone or a migration may run on another node.
func (t Tree) LockOwner(node string, vmid uint32) (owner upid.UPID, found bool, err error) {
	others, err := t.List("nodes")
	if err != nil {
		return owner, false, err
	}
	others = slices.DeleteFunc(others, func(name string) bool { return name == node || !layout.IsNodeName(name) })
	for _, node := range append([]string{node}, others...) {
		if owner, found, err = t.lockOwnerOn(node, vmid); found || err != nil {
			break
		}
	}
	return owner, found, err
}

func (t Tree) lockOwnerOn(node string, vmid uint32) (upid.UPID, bool, error) {
	dir := "nodes/" + node + "/tasks"
	names, err := t.List(dir)
	for _, name := range names {
		id, notClaimed := upid.Parse(name)
		if notClaimed != nil || !tasks.MayName(id.Type, id.ID, vmid) {
			continue
		}
		content, err := t.Read(dir + "/" + name)
		if isRemoved := errors.Is(err, fs.ErrNotExist); !isRemoved && (err != nil || tasks.OwnsLockLine(id.Type, id.ID, string(content), vmid)) {
			return id, err == nil, err
		}
	}
	return upid.UPID{}, false, err
}
