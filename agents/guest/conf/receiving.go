package conf

import (
	"fmt"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/task"
)

// IsReceiving reports whether this node may have an unfinished task that receives a guest.
func (f Files) IsReceiving(vmid uint32) bool {
	all, err := task.Recent(f.Tree, f.Node)
	return err != nil || slices.ContainsFunc(all, func(t task.File) bool {
		return t.IsUnfinished() && t.UPID.Type == guestkit.TaskType(f.Kind, "tunnel") && t.UPID.ID == fmt.Sprint(vmid)
	})
}
