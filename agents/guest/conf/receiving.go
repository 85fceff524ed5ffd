package conf

import (
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/task"
)

// IsReceiving reports whether this node may have an unfinished task that receives a guest.
func (f Files) IsReceiving(vmid uint32) bool {
	all, err := task.Unfinished(f.Tree, f.Node, guestkit.TaskType(f.Kind, "tunnel"), fmt.Sprint(vmid))
	return err != nil || len(all) > 0
}
