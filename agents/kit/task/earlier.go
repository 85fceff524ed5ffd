package task

import (
	"cmp"
	"context"
	"slices"

	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/upid"
)

// AwaitEarlier waits until the node's earlier tasks with the same type and id as the task called
// name have ended, and so have been cleaned up after.
func AwaitEarlier(ctx context.Context, tree, name string) error {
	own, err := upid.Parse(name)
	if err != nil {
		return err
	}
	for {
		all, err := Recent(tree, own.Node)
		if err != nil || !slices.ContainsFunc(all, func(f File) bool {
			earlier := cmp.Or(cmp.Compare(f.UPID.StartTime, own.StartTime), cmp.Compare(f.UPID.PStart, own.PStart), cmp.Compare(f.UPID.PID, own.PID)) < 0
			return earlier && f.UPID.Type == own.Type && f.UPID.ID == own.ID && f.IsUnfinished()
		}) {
			return err
		}
		if err := wait.Sleep(ctx, askPoll); err != nil {
			return err
		}
	}
}
