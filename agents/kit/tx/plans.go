package tx

import (
	"bufio"
	"context"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/txdir"
)

// A Planner returns the plan for changed files as text.
type Planner func(ctx context.Context, files map[string][]byte) (string, error)

// reopenDelay is the wait for a file system that is not mounted.
const reopenDelay = time.Second

// ServePlans answers the readers of .plan in this node's transactions until ctx ends.
func ServePlans(ctx context.Context, tree pvefs.Tree, plan Planner) {
	var work sync.WaitGroup
	defer work.Wait()
	for {
		readRequests(ctx, tree, func(name, serial string) {
			t := &Transaction{Tree: pvefs.Transaction{Tree: pvefs.At(tree.Path(txdir.Dir, name))}}
			work.Go(func() { t.answer(ctx, serial, plan) })
		})
		if wait.Sleep(ctx, reopenDelay) != nil {
			return
		}
	}
}

// readRequests returns when ctx or the mount ends. A read that waits comes back after a moment
// with an empty line.
func readRequests(ctx context.Context, tree pvefs.Tree, take func(name, serial string)) {
	f, err := tree.Open(txdir.Dir + "/" + txdir.Requests)
	if err != nil {
		return
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); ctx.Err() == nil && lines.Scan(); {
		if name, serial, ok := strings.Cut(lines.Text(), " "); ok {
			take(name, serial)
		}
	}
}

func (t *Transaction) answer(ctx context.Context, serial string, plan Planner) {
	var text string
	files, err := t.Changes()
	if err == nil {
		text, err = plan(ctx, files)
	}
	if err != nil {
		text = "unknown: " + err.Error()
	}
	// This fails only if the reader has given up or the transaction has ended.
	_ = t.Tree.Write(txdir.Answer(serial), []byte(strings.TrimRight(text, "\n")+"\n"))
}
