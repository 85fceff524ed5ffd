package task

import (
	"context"
	"fmt"
	"path/filepath"

	"etcpve/agents/kit/wait"
	"etcpve/cfs/layout/pvefs"
)

// StopAll asks for the end of all tasks of a node that do the same work, waits
// until they have ended, and returns how many there were.
func StopAll(ctx context.Context, tree pvefs.Tree, node, kind, id string) (n int, err error) {
	return stopAll(ctx, tree, node, kind, func(f File) bool { return f.Request.ID == id })
}

// StopAllOf is StopAll for all tasks of a type, whatever they work on.
func StopAllOf(ctx context.Context, tree pvefs.Tree, node, kind string) (n int, err error) {
	return stopAll(ctx, tree, node, kind, func(File) bool { return true })
}

func stopAll(ctx context.Context, tree pvefs.Tree, node, kind string, meant func(File) bool) (n int, err error) {
	dir := Dir(node)
	asked := map[string]bool{}
	for {
		going, err := atWork(tree, dir, kind, meant)
		if err != nil || len(going) == 0 {
			return len(asked), err
		}
		for _, name := range going {
			if asked[name] {
				continue
			}
			if err := stop(tree, filepath.Join(dir, name)); err != nil {
				return len(asked), fmt.Errorf("stop %s: %w", name, err)
			}
			asked[name] = true
		}
		if err := wait.Sleep(ctx, askPoll); err != nil {
			return len(asked), fmt.Errorf("%d of %d tasks of type %s are still running: %w", len(going), len(asked), kind, err)
		}
	}
}

// atWork names the claimed tasks of a kind that have not ended.
func atWork(tree pvefs.Tree, dir, kind string, meant func(File) bool) (names []string, err error) {
	all, err := scan(tree, dir)
	for _, f := range all {
		if f.UPID.Type != "" && f.Status == "" && f.Request.Type == kind && meant(f) {
			names = append(names, f.Name)
		}
	}
	return names, err
}
